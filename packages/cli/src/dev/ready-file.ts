import { nodeDisk, removeSync } from '@raftmq/base';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type NodeProcess } from './node-process.js';
import { type ConsolePlan } from './plan.js';

/** The text of the ready file: where everything listens, and the process ids. */
export function readyFileText(
  namesrv: NodeProcess,
  members: readonly NodeProcess[],
  console: NodeProcess<ConsolePlan> | null,
): string {
  const nodes = [namesrv, ...members].map(({ plan, pid }) => ({
    kind: plan.kind,
    group: plan.group,
    id: plan.id,
    pid,
    grpc: plan.grpc,
    remoting: plan.remoting,
    metrics: plan.metrics,
    dataDir: plan.dataDir,
  }));
  return (
    JSON.stringify({
      namesrv: [namesrv.plan.grpc],
      endpoints: members.flatMap(({ plan }) => plan.grpc || []).join(';'),
      ...(console === null ? {} : { console: console.plan.url, consolePid: console.pid }),
      nodes,
    }) + '\n'
  );
}

/** Removes a stale ready file, which would make the new cluster look ready. */
export function clearReadyFile(path: string): void {
  mkdirSync(dirname(path), { recursive: true });
  rmSync(path, { force: true });
}

/** Replaces `path` in one step: a reader sees the old text or the new one, never a part. */
export async function writeAtomically(path: string, text: string): Promise<void> {
  const temporary = `${path}.${process.pid}.tmp`;
  writeFileSync(temporary, text);
  await nodeDisk.rename(temporary, path).finally(() => removeSync(temporary));
}
