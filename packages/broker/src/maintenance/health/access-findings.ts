import { type UserShares, type WallMs } from '@raftmq/base';
import { type RefusalRow } from '@raftmq/auth';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type TlsRefusal } from '@raftmq/rpc';
import { type BrokerSettings } from '../../config/settings.js';
import { isEnabledSuperUser, type UserStore } from '../../leader/users/user-store.js';

/** A client keeps being refused if it was refused this often, and again recently. */
const REFUSALS_MIN = 5;
/** Idle clients send a heartbeat every 30 seconds. */
const RECENT_MS = 60_000;
/** The number of clients or users that are named for each code. */
const NAMED_MAX = 5;
/** Shorter passwords are accepted, because users that come from RocketMQ have them. */
const ADVISED_PASSWORD_LENGTH = 12;

/**
 * Names the clients that keep being refused, or would be, those with most refusals first.
 * @param allowsAnonymous whether the operator has chosen to serve clients without credentials
 */
export function* refusalFindings(
  rows: Iterable<RefusalRow>,
  nowMs: WallMs,
  allowsAnonymous: boolean,
): Iterable<HealthFinding> {
  const clients = new Map<string, { count: number; row: RefusalRow }>();
  for (const row of rows) {
    if (nowMs - row.lastMs > RECENT_MS) continue;
    if (allowsAnonymous && !row.enforced && row.user === '') continue;
    const key = `${row.reason} ${row.host} ${row.user}`;
    const client = clients.get(key) ?? { count: 0, row };
    client.count += row.count;
    if (row.count > client.row.count) client.row = row;
    clients.set(key, client);
  }
  const named = { 'client-refused': 0, 'client-would-be-refused': 0, 'quota-exceeded': 0 };
  for (const { count, row } of [...clients.values()].sort((a, b) => b.count - a.count)) {
    const { user, host, reason, resource, action, enforced, remedy } = row;
    const [code, verb] =
      reason === 'quota'
        ? (['quota-exceeded', 'keeps exceeding a quota'] as const)
        : enforced
          ? (['client-refused', 'keeps being refused'] as const)
          : (['client-would-be-refused', 'would be refused by accessControl=enforce'] as const);
    if (count < REFUSALS_MIN || ++named[code] > NAMED_MAX) continue;
    const who = user === '' ? 'an anonymous client' : `user ${user}`;
    const need = resource === '' ? '' : `, ${action} on ${resource}`;
    yield finding(
      code,
      { user, host, reason, resource, action, remedy },
      `${who} at ${host} ${verb} (${reason}${need})`,
      `${remedy} ("raftmq audit refusals" lists all clients)`,
    );
  }
}

/** Names the clients whose connections the TLS policy keeps refusing, each once. */
export function tlsFindings(
  refusals: readonly TlsRefusal[],
  server: 'broker' | 'NameServer',
): HealthFinding[] {
  const distinct = new Map(refusals.map((one) => [`${one.host} ${one.reason}`, one]));
  return Array.from(distinct.values(), ({ host, reason, explanation }) =>
    finding(
      'tls-refused',
      { host, server, reason },
      `the TLS policy of a ${server} keeps refusing connections from ${host} (${reason})`,
      reason === 'plaintext'
        ? `${explanation}. In Spring, every @RocketMQMessageListener needs tlsEnable`
        : explanation,
    ),
  );
}

/** Names the remoting clients that keep asking this broker for routes. */
export function wrongPortFindings(clients: readonly { readonly host: string }[]): HealthFinding[] {
  return clients.map(({ host }) =>
    finding(
      'wrong-port',
      { host },
      `a remoting client at ${host} uses this broker as its NameServer, and so finds no route`,
      'set its namesrvAddr to the NameServers, whose port is 9876 by default',
    ),
  );
}

/** For each table, names the user that holds most among those at their share. */
export function* shareFindings(all: readonly UserShares[]): Iterable<HealthFinding> {
  for (const shares of all) {
    const [largest] = shares.usersAtShare();
    if (largest === undefined) continue;
    const { name, unit, limit, remedy } = shares.table;
    yield finding(
      'share-reached',
      { ...largest, table: name, limit: limit() },
      `user ${largest.user} has ${largest.held} ${unit}, and has reached its share of the limit of ${limit()}`,
      remedy,
    );
  }
}

/** The problems with users that `raftmq doctor` reports. */
export function* userFindings(
  store: UserStore,
  { accessControl: mode, resetAdmin }: BrokerSettings,
): Iterable<HealthFinding> {
  const { unreadable, enabledSuperUsers } = store.totals();
  if (unreadable.length > 0) {
    const users = unreadable.toSorted().slice(0, NAMED_MAX).join(', ');
    yield finding(
      'passwords-unreadable',
      { count: unreadable.length, users },
      `the passwords of ${unreadable.length} users cannot be decrypted, such as ${users}`,
      'add the previous cluster secret as the second line of clusterSecretFile and restart the brokers, or set new passwords',
      mode === 'enforce',
    );
  }
  if (mode !== 'off' && store.isReady && enabledSuperUsers === 0)
    yield finding(
      'no-super-user',
      {},
      'the cluster has no enabled Super user',
      'restart the brokers with resetAdmin and an admin password',
    );
  const length = ADVISED_PASSWORD_LENGTH;
  const count = store
    .all()
    .filter(isEnabledSuperUser)
    .filter(({ login }) => login !== null && login.password.length < length).length;
  // Names would tell a read-only user whose password to guess.
  if (mode !== 'off' && count > 0)
    yield finding(
      'short-password',
      { count, length },
      `Super users with a password of fewer than ${length} characters: ${count}`,
      'give them new passwords with "raftmq user password NAME --generate-password"',
    );
  if (resetAdmin)
    yield finding(
      'admin-reset',
      {},
      'resetAdmin is on, so a restart or a leader change can reset the admin password again',
      'restart the broker without resetAdmin',
    );
}
