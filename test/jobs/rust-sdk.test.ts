import { expect, test } from '@jest/globals';
import { Program } from '../conformance/harness/program.js';
import { rustSdk } from '../conformance/harness/rust.js';
import { conformanceSuite } from '../conformance/harness/suite.js';
import { flags, java, TEXT } from '../integration/messaging/java-bodies.js';
import { startCluster } from '../harness/index.js';
import { describeWith } from '../with-tools.js';

conformanceSuite(rustSdk);

describeWith(...rustSdk.tools)('compressed bodies', () => {
  test('the Rust SDK reads zlib, LZ4 and Zstandard bodies of a remoting producer', async () => {
    rustSdk.prepare();
    const cluster = await startCluster({ replicas: 3, settings: { autoCreateTopic: true } });
    const leader = await cluster.leader();
    const address = leader.grpc;
    const client = cluster.remoting(leader);
    for (const type of ['zlib', 'lz4', 'zstd'] as const)
      await client.send('bodies', java[type], {}, { f: flags[type] });
    const { command, args } = rustSdk.program('bodies');
    const options = `--endpoints ${address} --topic bodies --group readers --count 3`.split(' ');
    const program = new Program({ command, args: [...args, ...options], timeoutMs: 120_000 });
    expect(await program.ended).toMatchObject({ facts: { bodies: [TEXT, TEXT, TEXT] } });
  }, 3_600_000);
});
