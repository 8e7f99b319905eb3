import { main } from '../../packages/cli/src/main.js';
import { MemoryOutput } from '../../packages/cli/src/testing.js';
import { credentialsOf, type SecuredCluster } from './secured.js';

/** Runs a `raftmq` command line in this process, as a user of the cluster. */
export async function runAs(
  { endpoints }: SecuredCluster,
  user: string,
  line: string,
): Promise<{ code: number; out: string; err: string }> {
  const variables = {
    RAFTMQ_ENDPOINTS: endpoints,
    RAFTMQ_USER: user,
    RAFTMQ_PASSWORD: credentialsOf(user).secretKey,
  };
  const output = new MemoryOutput();
  const { signal } = new AbortController();
  const code = await main(line.split(' '), { variables, output, signal });
  return { code, out: output.dataLines.join('\n'), err: output.noteLines.join('\n') };
}
