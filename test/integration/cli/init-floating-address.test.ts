import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { filesOf, raftmqInProcess, temporaryDirectory } from '../../harness/index.js';

test('init removes the floating address of one broker group, and leaves the others', async () => {
  const home = temporaryDirectory();
  const dir = join(home, 'cluster');
  const init = (line: string) =>
    raftmqInProcess([...line.split(' '), '--dir', dir], {
      HOME: home,
      XDG_CONFIG_HOME: home,
      APPDATA: home,
    });
  const ofHost = (address: string): string => {
    const path = join(dir, 'hosts', address);
    return filesOf(path).join() + readFileSync(join(path, 'broker.yaml'), 'utf8');
  };
  await init('init --hosts 10.0.0.1,10.0.0.2,10.0.0.3 --floating-address 10.0.0.100/24');
  await init(
    'init add --hosts 10.0.0.4,10.0.0.5,10.0.0.6 --broker-group broker-b --floating-address 10.0.0.101/24',
  );
  const other = ofHost('10.0.0.4');
  expect(other).toMatch(/keepalived.*floatingAddress/s);

  const remove = 'init add --broker-group broker-a --floating-address none';
  expect((await init(remove)).stdout).toMatch(
    /deploy\.sh\S* 10\.0\.0\.1 10\.0\.0\.2 10\.0\.0\.3\n/,
  );
  for (const n of [1, 2, 3])
    expect(ofHost(`10.0.0.${n}`)).not.toMatch(/keepalived|floatingAddress/);
  expect(ofHost('10.0.0.4')).toBe(other);
  expect((await init(remove)).stderr).toContain('broker-a has no floating address');
  expect(
    await init('init add --broker-group broker-a --floating-address 10.0.0.102/24'),
  ).toMatchObject({ code: 0 });
});
