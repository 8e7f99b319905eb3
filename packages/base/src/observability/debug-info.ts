import { availableParallelism, totalmem } from 'node:os';
import { recentLogLines } from '../logger.js';
import { PLATFORM_NAME } from '../os/system.js';
import { systemClock } from '../os/system-clock.js';
import { Slicer } from '../steps.js';
import { VERSION } from '../version.js';
import { type MetricsRegistry } from './metrics.js';

/** The part of one node in a debug bundle: the contents of its files. */
export interface DebugInfo {
  /** JSON: versions and resources of the process. */
  readonly process: string;
  /** JSON: the effective settings by name. */
  readonly settings: string;
  /** The Prometheus text format. */
  readonly metrics: string;
  /** One JSON object per line, oldest first. */
  readonly log: string;
}

const METRICS_LENGTH_MAX = 2 * 1024 * 1024;
/** No setting or log field is meant to hold such a value. This guards against one that does. */
const SENSITIVE_NAME =
  /(secret|password|token|signature|authorization|credentials?|accessKey|keyFile|body|payload)(File|Key)?$/i;

/** Collects what `raftmq debug bundle` stores of this process, without secrets. */
export async function debugInfo(settings: object, registry: MetricsRegistry): Promise<DebugInfo> {
  const facts = {
    version: VERSION,
    node: process.versions.node,
    platform: `${PLATFORM_NAME} ${process.arch}`,
    cpus: availableParallelism(),
    machineMemoryBytes: totalmem(),
    memory: process.memoryUsage(),
    uptimeMs: Math.round(process.uptime() * 1_000),
    time: new Date().toISOString(),
  };
  return {
    process: JSON.stringify(facts, null, 2),
    settings: JSON.stringify(settings, hide, 2),
    metrics: limited(String(await registry.metrics())),
    log: await recentLog(),
  };
}

async function recentLog(): Promise<string> {
  const lines = await new Slicer(systemClock).map(
    recentLogLines(),
    (line) => `${JSON.stringify(JSON.parse(line), hide)}\n`,
  );
  return lines.join('');
}

function hide(name: string, value: unknown): unknown {
  return value !== '' && SENSITIVE_NAME.test(name) ? '(hidden)' : value;
}

/** Omits the largest metrics, which are those per topic and group, until the rest fits. */
function limited(text: string): string {
  const metrics = text.split('\n\n');
  let { length } = text;
  for (const metric of [...metrics].sort((a, b) => b.length - a.length)) {
    if (length <= METRICS_LENGTH_MAX) break;
    const note = `# omitted because of its size: ${metric.split(' ', 3)[2]}`;
    metrics[metrics.indexOf(metric)] = note;
    length -= metric.length - note.length;
  }
  return metrics.join('\n\n');
}
