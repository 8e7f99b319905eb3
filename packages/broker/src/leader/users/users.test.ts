import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { hash } from 'node:crypto';
import { createPrng, silentLogger, systemClock } from '@raftmq/base';
import { PasswordCipher, type AclEntry } from '@raftmq/auth';
import { type MetadataRecord } from '@raftmq/broker-store/schema';
import { METADATA_BUCKETS, MetadataTable } from '../../state/tables/metadata-table.js';
import { granting, revoking } from './acl-edits.js';
import { AdminBootstrap, type FirstAdmin } from './first-admin.js';
import { UserChanges, type UserUpdate } from './user-changes.js';
import { entryKey, passwordKey, type PolicyEntry } from './user-records.js';
import { UserStore } from './user-store.js';
import { publishLearned, sweepUsers } from './user-sweep.js';

const SUPER = { caller: { require: (): void => undefined } };
const KEEP: UserUpdate = { type: null, status: null, ciphertext: null };

let nowMs: number;
const clock = { ...systemClock, wallMs: () => (nowMs += 1_000) };

function entry(resource: string, more: Partial<AclEntry> = {}): PolicyEntry {
  return {
    policy: 'Custom',
    resource,
    actions: ['Pub'],
    sourceIps: [],
    decision: 'Allow',
    ...more,
  };
}

/** The leader of a broker group, whose log applies every entry at once. */
class Leader {
  readonly table = new MetadataTable({ changed: () => undefined, dropped: () => undefined });
  readonly shown: string[] = [];
  store!: UserStore;
  changes!: UserChanges;

  constructor(name: string, secrets = ['old']) {
    this.table.open(name);
    this.table.join();
    this.restart(...secrets);
  }

  restart(...secrets: string[]): this {
    const keys = secrets.map((secret) => hash('sha256', secret, 'buffer'));
    this.store = new UserStore(this.table, new PasswordCipher({ deriveKeys: () => keys }));
    const propagate = (): Promise<string[]> => Promise.resolve([]);
    this.changes = new UserChanges({ store: this.store, metadata: this, clock, propagate });
    return this;
  }

  async merge(records: readonly MetadataRecord[]): Promise<void> {
    for (const record of records) this.table.merge(record, 1);
  }

  publish(records: readonly MetadataRecord[]): Promise<void> {
    return this.merge(records);
  }

  records(): MetadataRecord[] {
    return Array.from({ length: METADATA_BUCKETS }, (_, at) => [...this.table.inBucket(at)]).flat();
  }

  create(name: string, password = 'first', acl: PolicyEntry[] = []): Promise<unknown> {
    const ciphertext = this.changes.encrypt(name, password);
    const user = { name, type: 'Normal', status: 'enable', ciphertext } as const;
    return this.changes.create({ ...user, acl: acl.map(granting) }, SUPER);
  }

  setPassword(name: string, password: string): Promise<unknown> {
    const ciphertext = this.changes.encrypt(name, password);
    return this.changes.update(name, { ...KEEP, ciphertext }, SUPER);
  }

  grant(name: string, ...entries: PolicyEntry[]): Promise<unknown> {
    return this.changes.changeAcl(name, () => entries.map(granting), SUPER);
  }

  revoke(name: string, resource: string): Promise<unknown> {
    return this.changes.changeAcl(name, () => [revoking(entry(resource), ['All'], null)], SUPER);
  }

  bootstrap(more: Partial<FirstAdmin> = {}): Promise<void> {
    const admin = { name: 'admin', password: 'first', isGenerated: false, reset: false, ...more };
    const { store, changes } = this;
    const show = (_: string, password: string): void => void this.shown.push(password);
    const parts = { admin, store, changes, metadata: this, clock, logger: silentLogger, show };
    return new AdminBootstrap(parts).run();
  }

  resources(name: string): readonly string[] | undefined {
    return this.store.get(name)?.entries.map(({ resource }) => resource);
  }
}

async function sync(...leaders: readonly Leader[]): Promise<void> {
  for (let round = 0; round < 2; round++)
    for (const to of leaders) {
      for (const from of leaders) await to.merge(from.records());
      await sweepUsers(to.store, to);
    }
}

let a: Leader;
let b: Leader;

beforeEach(async () => {
  nowMs = 1_700_000_000_000;
  [a, b] = [new Leader('broker-a'), new Leader('broker-b')];
  await a.create('app', 'first', [entry('Topic:old')]);
  await sync(a, b);
});

describe('changes at broker groups that cannot reach each other', () => {
  test('a deletion wins against later changes of the password, status and ACL', async () => {
    await a.changes.delete('app', SUPER);
    await b.setPassword('app', 'second');
    await b.changes.update('app', { ...KEEP, status: 'enable' }, SUPER);
    await b.grant('app', entry('Topic:new'));
    await a.merge(b.records());
    expect(a.store.get('app')).toBeNull();
    await sync(a, b);
    expect(b.store.keysOf('app')).toEqual(['deleted-user/app']);
  });

  test('a recreated user gets nothing of the old one', async () => {
    await a.changes.delete('app', SUPER);
    await a.create('app', 'second');
    await b.grant('app', entry('Topic:new'));
    await b.setPassword('app', 'third');
    await sync(a, b);
    expect(b.store.find('app')).toMatchObject({ password: 'second', acl: { Custom: [] } });
  });

  test('changes of different parts all survive', async () => {
    await a.changes.update('app', { ...KEEP, status: 'disable' }, SUPER);
    await a.revoke('app', 'Topic:old');
    await b.setPassword('app', 'second');
    await b.grant('app', entry('Topic:new'));
    await sync(a, b);
    expect(a.store.find('app')).toMatchObject({ status: 'disable', password: 'second' });
    expect(a.resources('app')).toEqual(['Topic:new']);
  });

  test('the later change wins, however many changes the other side has made', async () => {
    for (let i = 0; i < 10; i++) await b.setPassword('app', `earlier-${i}`);
    await a.setPassword('app', 'later');
    await sync(a, b);
    expect(b.store.find('app')?.password).toBe('later');
  });

  test('an old backup brings nothing back, even after all tombstones have expired', async () => {
    await a.create('kept', 'first', [entry('Topic:revoked')]);
    const backup = a.records();
    await a.changes.delete('app', SUPER);
    await a.revoke('kept', 'Topic:revoked');
    a.table.forget(a.table.clock);
    expect(a.table.deletions).toBe(0);
    await a.merge(backup);
    expect([a.store.get('app'), a.resources('kept')]).toEqual([null, []]);
  });

  test.each([1, 2, 3, 4])('seed %i: all converge, and no merge revives a user', async (seed) => {
    const prng = createPrng(seed);
    const leaders = [a, b, new Leader('broker-c')];
    const deleted = new Set<string>();
    const idOf = (user: { name: string; generation: number } | null): string =>
      `${user?.name}/${user?.generation}`;
    for (let i = 0; i < 300; i++) {
      const at = prng.pick(leaders);
      const name = prng.pick(['app', 'other']);
      const steps = [
        () => at.create(name, `password-${i}`),
        () => at.setPassword(name, `password-${i}`),
        () => at.grant(name, entry(`Topic:${i % 3}`)),
        () => at.revoke(name, `Topic:${i % 3}`),
        () =>
          at.merge(
            prng
              .pick(leaders)
              .records()
              .filter(() => prng.withProbability(0.7)),
          ),
        () => sweepUsers(at.store, at),
        async () => at.table.forget(at.table.clock),
        () => (deleted.add(idOf(at.store.get(name))), at.changes.delete(name, SUPER)),
      ];
      await prng
        .pick(steps)()
        .catch(({ code }: { code: string }) => {
          expect(['NOT_FOUND', 'PRECONDITION_FAILED']).toContain(code);
        });
    }
    await sync(...leaders);
    for (const { store } of leaders) expect(store.list()).toEqual(a.store.list());
    expect(a.store.list().filter((user) => deleted.has(idOf(user)))).toEqual([]);
  });
});

describe('the first admin', () => {
  test('of a new broker group neither revives nor overwrites the existing one', async () => {
    await a.bootstrap();
    const late = new Leader('broker-z');
    await late.bootstrap({ password: 'other' });
    await sync(a, late);
    expect(late.store.find('admin')?.password).toBe('first');
    await a.changes.delete('admin', { ...SUPER, force: true });
    a.table.forget(a.table.clock);
    await a.bootstrap();
    await b.bootstrap();
    await sync(a, b);
    expect([a.store.get('admin'), b.store.get('admin')]).toEqual([null, null]);
  });

  test('is generated only while the cluster has no Super user', async () => {
    await a.bootstrap({ isGenerated: true });
    await sync(a, b);
    await b.bootstrap({ isGenerated: true });
    await b.bootstrap({ isGenerated: true, name: 'root' });
    expect([a.shown, b.shown, b.store.get('root')]).toEqual([['first'], [], null]);
  });

  test('cannot be deleted, disabled or demoted as the last Super user, even concurrently', async () => {
    await a.bootstrap();
    for (const change of [
      a.changes.delete('admin', SUPER),
      a.changes.update('admin', { ...KEEP, status: 'disable' }, SUPER),
      a.changes.update('admin', { ...KEEP, type: 'Normal' }, SUPER),
    ])
      await expect(change).rejects.toThrow('last enabled Super user');
    await a.changes.update('app', { ...KEEP, type: 'Super' }, SUPER);
    const both = ['admin', 'app'].map((name) => a.changes.delete(name, SUPER));
    expect(await Promise.allSettled(both)).toMatchObject([
      { status: 'fulfilled' },
      { status: 'rejected' },
    ]);
  });

  test('is reset after a deletion', async () => {
    await a.bootstrap();
    await a.changes.delete('admin', { ...SUPER, force: true });
    await a.bootstrap({ reset: true, password: 'second' });
    expect(a.store.find('admin')).toMatchObject({ type: 'Super', password: 'second' });
  });
});

describe('the encryption of passwords', () => {
  test('follows a rotation, and settles while broker groups are at different steps', async () => {
    a.restart('new', 'old');
    b.restart('old', 'new');
    expect(a.store.totals().needSecondSecret).toBe(1);
    await sync(a, b);
    const settled = a.records();
    await sync(a, b);
    expect(a.records()).toEqual(settled);
    expect(a.store.totals().needSecondSecret).toBe(0);
    await sync(a.restart('new'), b.restart('new', 'old'));
    expect(b.restart('new').store.find('app')?.password).toBe('first');
    expect(b.restart('old').store.totals().unreadable).toEqual(['app']);
  });

  test('never undoes a concurrent change of the password', async () => {
    await b.setPassword('app', 'second');
    await sync(a.restart('new', 'old'));
    await sync(a, b.restart('new', 'old'));
    expect(a.restart('new').store.find('app')?.password).toBe('second');
  });

  test('is bound to the user name', async () => {
    await a.create('other', 'second');
    const value = a.table.value(passwordKey(a.store.get('other')!))!;
    a.table.put(passwordKey(a.store.get('app')!), value, 1);
    expect(a.store.find('app')).toBeNull();
  });

  test('an unreadable entry, which could be a Deny, locks its user out', () => {
    a.table.put(entryKey(a.store.get('app')!, entry('Topic:secret')), Buffer.of(2, 0), 1);
    expect(a.store.find('app')).toBeNull();
  });
});

describe('an ACL', () => {
  test.each<[Partial<AclEntry>, Partial<AclEntry> | null]>([
    [{ actions: ['Sub'] }, { actions: ['Pub', 'Sub'] }],
    [{ actions: ['All'] }, { actions: ['All'] }],
    [{ decision: 'Deny', actions: ['All'] }, { decision: 'Deny' }],
    [{ decision: 'Deny', actions: ['Sub'] }, null],
    [{ decision: 'Deny', sourceIps: ['10.0.0.1'] }, null],
    [{ actions: ['Sub'], sourceIps: ['10.0.0.1'] }, null],
  ])('with Allow Pub, and then %j, has %j or is left unchanged', async (added, result) => {
    const change = a.grant('app', entry('Topic:second'), entry('Topic:old', added));
    if (result === null) await expect(change).rejects.toThrow('cannot be combined');
    else await change;
    const expected = result === null ? [entry('Topic:old')] : [result, {}];
    expect(a.store.get('app')!.entries).toMatchObject(expected);
  });

  test('has at most 4,000 entries', async () => {
    const entries = Array.from({ length: 4_000 }, (_, i) => entry(`Topic:${'t'.repeat(200)}${i}`));
    await expect(a.grant('app', ...entries)).rejects.toThrow('at most 4000 ACL entries per user');
    await a.grant('app', ...entries.slice(1));
    expect(a.store.find('app')!.acl.Custom).toHaveLength(4_000);
  });
});

describe('a large ACL', () => {
  const entries = (length: number, more = {}) =>
    Array.from({ length }, (_, i) => entry(`Topic:t-${i}`, more));

  test('is complete for a reader that comes before it was decoded', async () => {
    const leader = new Leader('a');
    await leader.create('app', 'first', entries(600));
    const other = new Leader('b');
    await other.merge(leader.records());
    expect(other.store.find('app')!.acl.Custom).toHaveLength(600);
  });

  test('is not decoded in one turn by the sweep', async () => {
    const leader = new Leader('a');
    const other = new Leader('b');
    await leader.create('app', 'first', entries(3_000));
    await other.merge(leader.records());
    const sweep = sweepUsers(other.store, other);
    expect(await Promise.race([sweep, setImmediate('paused')])).toBe('paused');
    await sweep;
  });

  test('changes in at most 4,000 entries per request', async () => {
    const leader = new Leader('a');
    const [old, ...others] = entries(4_001);
    await leader.create('app', 'first', [old!]);
    const edits = [revoking(old!, ['All'], null), ...others.map(granting)];
    await expect(leader.changes.changeAcl('app', () => edits, SUPER)).rejects.toThrow(
      'changes 4001 ACL entries',
    );
    expect(leader.store.entryCount).toBe(1);
  });

  test('is not written if its user changes during a pause', async () => {
    const leader = new Leader('a');
    const other = new Leader('b');
    await leader.create('app');
    await other.merge(leader.records());
    await other.changes.update('app', { ...KEEP, type: 'Super' }, SUPER);
    const change = leader.changes.changeAcl('app', () => entries(3_000).map(granting), SUPER);
    await setImmediate();
    await leader.merge(other.records());
    await expect(change).rejects.toThrow('concurrent request');
    expect(leader.store.entryCount).toBe(0);
  });

  test('ends with its user at once, and the sweep removes its records', async () => {
    const leader = new Leader('a');
    await leader.create('app', 'first', entries(1_600));
    await leader.changes.delete('app', SUPER);
    expect(leader.store.get('app')).toBeNull();
    await leader.create('app');
    expect(leader.store.get('app')!.entries).toEqual([]);
    await sweepUsers(leader.store, leader);
    expect(leader.store.entryCount).toBe(0);
  });

  test('has a limit on source addresses', async () => {
    const sourceIps = Array.from({ length: 64 }, (_, i) => `10.0.0.${i}`);
    await expect(
      new Leader('a').create('app', 'first', entries(251, { sourceIps })),
    ).rejects.toThrow('16064 source addresses; the limit is 16000');
  });
});

test('learned records decide about logins until the table has them or newer ones', async () => {
  for (const name of ['deleted', 'changed', 'revoked']) await a.create(name, 'first', [entry('*')]);
  await sync(a, b);
  const old = a.records();
  await a.changes.delete('deleted', SUPER);
  await a.setPassword('changed', 'second');
  await a.revoke('revoked', '*');
  await a.create('added');
  const logins = ({ store }: Leader): unknown[] =>
    ['deleted', 'changed', 'revoked', 'added'].map((name) => store.find(name));
  for (const records of [a.records(), old]) b.store.learn(records);
  expect(logins(b)).toEqual(logins(a));
  expect(b.store.get('deleted')).not.toBeNull();

  await b.setPassword('changed', 'third');
  expect(b.store.find('changed')?.password).toBe('third');
  await publishLearned(b.store, b);
  expect(b.store.learned()).toEqual([]);
  expect(b.store.get('deleted')).toBeNull();
});
