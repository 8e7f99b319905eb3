/*
 * Policy evaluation, as in RocketMQ's ACL 2.0 (docs/reference/permissions.md). It is pure. Each ACL
 * is indexed once, so the cost depends on the number of distinct prefix lengths, not of entries.
 */

import { AddressRanges } from '@raftmq/rpc';
import { type Permission } from './permission.js';
import {
  POLICY_TYPES,
  type Acl,
  type AclEntry,
  type PolicyType,
  type ResourceKind,
  type User,
} from './user.js';

/** What evaluation needs to know about a user. */
type Subject = Pick<User, 'name' | 'type' | 'acl'>;

/** Where a request comes from, and where it arrived. */
export interface RequestOrigin {
  /** The caller's IP address, without a port. */
  readonly sourceIp: string;
  /** The name of this cluster, which `Cluster:` entries are compared with. */
  readonly cluster: string;
}

/** Why a permission is granted or refused. */
export interface Verdict {
  readonly isAllowed: boolean;
  /** `super_user` and `allowed` grant the permission; the others refuse it. */
  readonly reason: 'super_user' | 'allowed' | 'denied' | 'no_permission' | 'super_only';
  /** The entry that decided, and its policy; null if no entry did. */
  readonly entry: AclEntry | null;
  readonly policyType: PolicyType | null;
  /** A sentence for people. For a refusal, it is the text that the client receives. */
  readonly text: string;
}

/** No name contains this character, so `prefix + OTHER` stands for any name under the prefix. */
const OTHER = '\0';
const KNOWN_ADDRESSES_MAX = 64;

class Rule {
  readonly entry: AclEntry;
  readonly policyType: PolicyType;
  /** null for the resource `*`. */
  readonly kind: ResourceKind | null;
  /** The name, or the prefix without its `*`. */
  readonly name: string;
  readonly isPrefix: boolean;
  readonly isAllow: boolean;
  #ranges: AddressRanges | null = null;
  /** Matching a range costs more than the rest of the evaluation. */
  #knownAddresses: Map<string, boolean> | null = null;

  constructor(entry: AclEntry, policyType: PolicyType) {
    const { resource } = entry;
    const colon = resource.indexOf(':');
    this.entry = entry;
    this.policyType = policyType;
    this.kind = colon < 0 ? null : (resource.slice(0, colon) as ResourceKind);
    this.isPrefix = resource.endsWith('*');
    this.name = resource.slice(colon + 1, this.isPrefix ? -1 : undefined);
    this.isAllow = entry.decision === 'Allow';
  }

  fits(actions: Permission['actions'], sourceIp: string): boolean {
    for (const action of this.entry.actions)
      if (action === 'All' || actions.includes(action)) return this.#hasAddress(sourceIp);
    return false;
  }

  #hasAddress(sourceIp: string): boolean {
    if (this.entry.sourceIps.length === 0) return true;
    this.#ranges ??= new AddressRanges(this.entry.sourceIps);
    const known = (this.#knownAddresses ??= new Map<string, boolean>());
    let has = known.get(sourceIp);
    if (has === undefined) {
      if (known.size >= KNOWN_ADDRESSES_MAX) known.clear();
      known.set(sourceIp, (has = this.#ranges.has(sourceIp)));
    }
    return has;
  }
}

/** The entries of one policy that can cover one kind of resource. */
class RuleIndex {
  readonly rules: readonly Rule[];
  readonly #names = new Map<string, Rule>();
  readonly #prefixes = new Map<string, Rule>();
  /** Longest first. */
  readonly #prefixLengths: readonly number[];
  readonly #everything: Rule | undefined;
  /** Consecutive requests of a user mostly name the same resource. */
  #lastName: string | null = null;
  #lastCovering: readonly Rule[] = [];

  constructor(rules: readonly Rule[], kind: ResourceKind) {
    this.rules = rules.filter((rule) => (rule.kind ?? kind) === kind);
    for (const rule of this.rules) {
      if (rule.kind === null) this.#everything = rule;
      else (rule.isPrefix ? this.#prefixes : this.#names).set(rule.name, rule);
    }
    const lengths = new Set(Array.from(this.#prefixes.keys(), ({ length }) => length));
    this.#prefixLengths = [...lengths].sort((a, b) => b - a);
  }

  /** The most specific entry that fits. */
  find(name: string, actions: Permission['actions'], sourceIp: string): Rule | null {
    if (name !== this.#lastName) {
      this.#lastName = name;
      this.#lastCovering = this.#covering(name);
    }
    for (const rule of this.#lastCovering) if (rule.fits(actions, sourceIp)) return rule;
    return null;
  }

  /** The entries whose resource covers a name, the most specific first. */
  #covering(name: string): readonly Rule[] {
    const rules = [this.#names.get(name)];
    for (const length of this.#prefixLengths)
      if (length <= name.length) rules.push(this.#prefixes.get(name.slice(0, length)));
    rules.push(this.#everything);
    return rules.filter((rule) => rule !== undefined);
  }
}

const indexes = new WeakMap<Acl, Readonly<Record<ResourceKind, readonly RuleIndex[]>>>();

/** The Custom and the Default policy of an ACL. */
function policiesOf(acl: Acl, kind: ResourceKind): readonly RuleIndex[] {
  let index = indexes.get(acl);
  if (index === undefined) {
    const policies = POLICY_TYPES.map((type) => acl[type].map((entry) => new Rule(entry, type)));
    const of = (one: ResourceKind): RuleIndex[] => policies.map((all) => new RuleIndex(all, one));
    indexes.set(acl, (index = { Topic: of('Topic'), Group: of('Group'), Cluster: of('Cluster') }));
  }
  return index[kind];
}

function decidingRule(acl: Acl, permission: Permission, origin: RequestOrigin): Rule | null {
  const { kind, name, actions, isAnyOne = false } = permission;
  if (actions.length === 0) return null;
  const [custom, fallback] = policiesOf(acl, kind) as [RuleIndex, RuleIndex];
  const find = (one: string): Rule | null =>
    custom.find(one, actions, origin.sourceIp) ?? fallback.find(one, actions, origin.sourceIp);
  if (kind === 'Cluster') return find(origin.cluster);
  if (name !== '*') return find(name);
  // The decision for the names that no entry lists holds, unless some entry makes an exception.
  const general = find(OTHER);
  if ((general?.isAllow ?? false) === isAnyOne) return general;
  for (const { rules } of [custom, fallback]) {
    for (const rule of rules) {
      if (rule.isAllow !== isAnyOne || !rule.fits(actions, origin.sourceIp)) continue;
      if (find(rule.isPrefix ? rule.name + OTHER : rule.name) === rule) return rule;
    }
  }
  return general;
}

/** Whether a user has a permission. The user's status is not considered. */
export function isAllowed(user: Subject, permission: Permission, origin: RequestOrigin): boolean {
  return user.type === 'Super' || decidingRule(user.acl, permission, origin)?.isAllow === true;
}

/** Like {@link isAllowed}, and explains the decision. */
export function evaluate(user: Subject, permission: Permission, origin: RequestOrigin): Verdict {
  const subject = `User:${user.name}`;
  const noEntry = { entry: null, policyType: null };
  if (user.type === 'Super')
    return {
      ...noEntry,
      isAllowed: true,
      reason: 'super_user',
      text: `${subject} is a Super user.`,
    };
  const resource = resourceOf(permission, origin.cluster);
  const refused = `${subject} has no permission to access ${resource} from ${origin.sourceIp}`;
  if (permission.actions.length === 0) {
    const text = `${refused}, no matched policies. Only a Super user may make this request.`;
    return { ...noEntry, isAllowed: false, reason: 'super_only', text };
  }
  const rule = decidingRule(user.acl, permission, origin);
  const actions = permission.actions.join(' or ');
  if (rule === null) {
    const scope = permission.isAnyOne ? ` on at least one ${permission.kind.toLowerCase()}` : '';
    const grant = `raftmq acl grant ${user.name} --resource "${resource}" --actions ${permission.actions[0]}`;
    // Clients choose the names, and operators paste the command into a shell.
    const isPlain = /^[\w.@%|:*-]+$/.test(resource) && /^\w[\w.@%:-]*$/.test(user.name);
    const remedy = isPlain && scope === '' ? `; to grant it, run: ${grant}` : '.';
    const text = `${refused}, no matched policies. The request needs ${actions}${scope}${remedy}`;
    return { ...noEntry, isAllowed: false, reason: 'no_permission', text };
  }
  const { entry, policyType, isAllow } = rule;
  const by = `The ${policyType} entry for ${entry.resource}`;
  const text = isAllow
    ? `${subject} may access ${resource} from ${origin.sourceIp}. ${by} allows ${entry.actions.join(', ')}.`
    : `${refused}, the decision is deny. ${by} denies ${entry.actions.join(', ')}, and the request needs ${actions}.`;
  return { entry, policyType, isAllowed: isAllow, reason: isAllow ? 'allowed' : 'denied', text };
}

/** The resource of a permission as an ACL entry would name it, such as `Topic:orders`. */
export function resourceOf({ kind, name }: Permission, cluster: string): string {
  return `${kind}:${kind === 'Cluster' ? cluster : name}`;
}

/** The IP address in `host:port`, without brackets and without the prefix of IPv4-mapped addresses. */
export function sourceIpOf(address: string): string {
  const end = address.lastIndexOf(':');
  if (address.startsWith('[')) return sourceIpOf(`${address.slice(1, end - 1)}:`);
  return address.slice(address.startsWith('::ffff:') && address.includes('.') ? 7 : 0, end);
}
