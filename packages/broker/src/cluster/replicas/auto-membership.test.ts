import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { defaultsOf, silentLogger } from '@raftmq/base';
import { type MembershipReport } from '@raftmq/protocol';
import { brokerSettings } from '../../config/settings.js';
import { resolveMembership } from './auto-membership.js';

const SURVIVOR: MembershipReport = {
  brokerGroup: 'broker-a',
  nodeId: 1,
  term: 4,
  leaderId: 1,
  commitIndex: 9,
  participates: true,
  isLogged: true,
  members: [{ id: 1, voter: true }],
  removed: [0],
  brokerGroups: ['broker-a'],
};

test('an empty replica joins the survivor, also if the survivor restarts after its first report', async () => {
  const reports = [SURVIVOR];
  const server = createServer((_request, response) => {
    const report = reports.shift();
    response.writeHead(report ? 200 : 503, { connection: 'close' }).end(JSON.stringify(report));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-survivor-'));
  try {
    const settings = {
      ...defaultsOf(brokerSettings),
      dataDir: join(directory, 'data'),
      peers: [
        '0@127.0.0.1:9910@127.0.0.1:8080',
        '1@127.0.0.1:9911@127.0.0.1:8081',
        '2@127.0.0.1:9912@127.0.0.1:8082',
      ],
      metricsPort: (server.address() as AddressInfo).port,
      survivor: '1@3',
    };
    const options = { settings, logger: silentLogger, leadOnce: () => Promise.resolve() };
    expect(await resolveMembership(options)).toMatchObject({ nodeId: 5, join: true });
  } finally {
    server.close();
    rmSync(directory, { recursive: true });
  }
});
