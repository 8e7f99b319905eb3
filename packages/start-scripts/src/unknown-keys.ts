/*
 * RocketMQ ignores a key that it does not know, so real files have misspelled keys and keys of
 * forks. They cause a warning, unless the author may have meant to protect data or to limit access.
 */
import { editDistance } from '@raftmq/base';
import { type KeyRules } from '@raftmq/protocol';

/** Parts of the names of keys, in lower case. A false match only asks the operator to remove a key. */
const PROTECTIVE = new RegExp(
  [
    // Who may connect, and what they may do.
    'acl|auth|tls|ssl|cert|crypt|secur|secret|passw|credential|token|access|anonym|perm|admin|audit',
    'trust|signed|whitelist|blacklist|allowlist|reject|bind|^host$|metrics.*host|autocreate',
    // Which replicas store a message.
    'sync|replica|slave|master|role|dled?ger|controller|peers|quorum|^join|^zone$|machinename',
    '^(broker|node)id$|^broker(name|group)$',
    // When, where and for how long it is stored.
    'flush|durab|storepath|rootdir|datadir|reserved|retention|deletewhen|disk|archive',
  ].join('|'),
);

const normalized = (key: string): string => key.toLowerCase().replace(/[^a-z0-9]/g, '');

/**
 * Assesses a key that is neither in `rules` nor among `settings`.
 * @returns the known key that it misspells, if any, and whether a server may start without it
 */
export function assessUnknownKey(
  key: string,
  rules: KeyRules,
  settings: readonly string[],
): { meant: string | undefined; isHarmless: boolean } {
  const name = normalized(key);
  const known = [...rules.keys(), ...settings];
  const distances = known.map((one) => editDistance(name, normalized(one)));
  const distance = Math.min(...distances, Math.max(2, Math.ceil(name.length / 4)));
  const similar = known.filter((_, i) => distances[i] === distance);
  const needed = similar.filter((one) => rules.get(one)?.kind !== 'unneeded');
  const protective = needed.find((one) => PROTECTIVE.test(normalized(one)));
  const isUnneeded = distance <= 2 && similar.length > 0 && needed.length === 0;
  return {
    meant: protective ?? similar[0],
    isHarmless: protective === undefined && (isUnneeded || !PROTECTIVE.test(name)),
  };
}
