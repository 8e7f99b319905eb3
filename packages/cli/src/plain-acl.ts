/*
 * Reads the users of RocketMQ 4.x (ACL 1.0) from `plain_acl.yml`, and converts their permissions
 * into ACL entries with the same meaning. Errors give a line, and never quote a secret key.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { isAlias, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } from 'yaml';
import { errorText, isMqError, MqError } from '@raftmq/base';
import { checkPassword, checkUserName, parseResource } from '@raftmq/auth';
import { type AclEntryInput, type NewUser } from '@raftmq/client';
import { TRACE_TOPIC } from '@raftmq/protocol';

/** Addresses from which RocketMQ 4.x accepts requests without credentials. */
export interface TrustedAddress {
  readonly address: string;
  /** null for `globalWhiteRemoteAddresses`. */
  readonly user: string | null;
}

export interface PlainAcl {
  readonly users: Required<NewUser>[];
  readonly trustedAddresses: TrustedAddress[];
}

type Rule = Pick<AclEntryInput, 'actions' | 'decision'>;

const DENY: Rule = { actions: ['All'], decision: 'Deny' };
const RULES = new Map<string, Rule>([
  ['PUB', { actions: ['Pub'], decision: 'Allow' }],
  ['SUB', { actions: ['Sub'], decision: 'Allow' }],
  ['PUB|SUB', { actions: ['Pub', 'Sub'], decision: 'Allow' }],
  ['SUB|PUB', { actions: ['Pub', 'Sub'], decision: 'Allow' }],
  ['DENY', DENY],
]);
/** In 4.x, a client sends its message traces without a permission. */
const SEND_TRACES: AclEntryInput = {
  resource: `Topic:${TRACE_TOPIC}`,
  actions: ['Pub'],
  decision: 'Allow',
  policy: 'Custom',
};
/** RocketMQ adds `dataVersion` when `mqadmin` changes the file. */
const FILE_KEYS = ['globalWhiteRemoteAddresses', 'accounts', 'dataVersion'];
const KINDS = [
  { kind: 'Topic', listKey: 'topicPerms', defaultKey: 'defaultTopicPerm' },
  { kind: 'Group', listKey: 'groupPerms', defaultKey: 'defaultGroupPerm' },
];
const ACCOUNT_KEYS = [
  ...['accessKey', 'secretKey', 'whiteRemoteAddress', 'admin'],
  ...KINDS.flatMap(({ listKey, defaultKey }) => [defaultKey, listKey]),
];

/**
 * @param path a file, or RocketMQ's `conf` directory with `plain_acl.yml` and the files in `acl/`
 * @throws MqError BAD_REQUEST if any part of any file is invalid
 */
export function readPlainAcl(path: string): PlainAcl {
  const acl: PlainAcl = { users: [], trustedAddresses: [] };
  try {
    for (const file of filesAt(path)) new AclFile(file).addTo(acl);
  } catch (error) {
    if (isMqError(error)) throw error;
    throw new MqError('BAD_REQUEST', `cannot read ${path}: ${errorText(error)}`);
  }
  return acl;
}

function filesAt(path: string): readonly string[] {
  if (!statSync(path).isDirectory()) return [path];
  const main = join(path, 'plain_acl.yml');
  const folder = join(path, 'acl');
  const more = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [];
  const files = [
    ...(existsSync(main) ? [main] : []),
    ...more.sort().flatMap((name) => (/\.ya?ml$/.test(name) ? join(folder, name) : [])),
  ];
  if (files.length === 0) throw new Error('it has no plain_acl.yml and no acl/*.yml');
  return files;
}

class AclFile {
  readonly #path: string;
  readonly #lines = new LineCounter();
  readonly #document: ReturnType<typeof parseDocument>;

  constructor(path: string) {
    this.#path = path;
    this.#document = parseDocument(readFileSync(path, 'utf8'), { lineCounter: this.#lines });
    const [error] = this.#document.errors;
    // The parser's message would quote the line.
    if (error !== undefined) throw this.#invalid(error.pos[0], `invalid YAML (${error.code})`);
  }

  addTo({ users, trustedAddresses }: PlainAcl): void {
    const file = this.#map(this.#document.contents, FILE_KEYS);
    for (const node of this.#list(file.get('globalWhiteRemoteAddresses')))
      trustedAddresses.push({ address: this.#text(node), user: null });
    for (const node of this.#list(file.get('accounts'))) {
      const account = this.#map(node, ACCOUNT_KEYS);
      const [name, password] = [account.get('accessKey'), account.get('secretKey')].map((value) =>
        this.#text(value),
      ) as [string, string];
      this.#check(node, () => checkUserName(name));
      this.#check(node, () => checkPassword(password));
      if (users.some((user) => user.name === name))
        throw this.#invalid(node, `the account ${name} is defined twice`);
      const admin = this.#text(account.get('admin')).toLowerCase();
      if (!['', 'true', 'false'].includes(admin))
        throw this.#invalid(account.get('admin'), 'admin must be true or false');
      const type = admin === 'true' ? 'Super' : 'Normal';
      const acl = this.#entries(account);
      if (type === 'Normal' && !acl.some(({ resource }) => resource === SEND_TRACES.resource))
        acl.push(SEND_TRACES);
      users.push({ name, password, type, enabled: true, acl });
      const address = this.#text(account.get('whiteRemoteAddress'));
      if (address !== '') trustedAddresses.push({ address, user: name });
    }
  }

  #entries(account: ReadonlyMap<string, unknown>): AclEntryInput[] {
    return KINDS.flatMap(({ kind, listKey, defaultKey }) => {
      // If a name is listed twice, the last permission applies.
      const listed = new Map(
        this.#list(account.get(listKey)).map((one) => this.#listed(kind, one)),
      );
      const entries = [...listed].flatMap(([resource, rule]): AclEntryInput[] => [
        { resource, ...rule, policy: 'Custom' },
        // In 4.x, a listed name has only its own permission, and not the default as well.
        { resource, ...DENY, policy: 'Default' },
      ]);
      const node = account.get(defaultKey);
      const word = this.#text(node);
      if (word !== '')
        entries.push({ resource: `${kind}:*`, ...this.#rule(node, word), policy: 'Default' });
      return entries;
    });
  }

  #listed(kind: string, node: unknown): [resource: string, rule: Rule] {
    const [, name, word] = /^\s*([^=*\s]+)\s*=(.*)$/.exec(this.#text(node)) ?? [];
    if (name === undefined)
      throw this.#invalid(node, 'expected NAME=PERMISSION, with a name that has no wildcard');
    return [this.#check(node, () => parseResource(`${kind}:${name}`)), this.#rule(node, word!)];
  }

  #rule(node: unknown, word: string): Rule {
    const rule = RULES.get(word.trim());
    if (rule !== undefined) return rule;
    throw this.#invalid(node, `the permission "${word}" is not PUB, SUB, PUB|SUB or DENY`);
  }

  #map(given: unknown, keys: readonly string[]): ReadonlyMap<string, unknown> {
    const node = this.#resolve(given);
    if (!isMap(node)) throw this.#invalid(node, `expected a mapping of ${keys.join(', ')}`);
    return new Map(
      node.items.map(({ key, value }) => {
        const name = this.#text(key);
        if (keys.includes(name)) return [name, value];
        throw this.#invalid(key, `unknown key; expected one of ${keys.join(', ')}`);
      }),
    );
  }

  #list(given: unknown): readonly unknown[] {
    const node = this.#resolve(given);
    if (isSeq(node)) return node.items;
    if (isEmpty(node)) return [];
    throw this.#invalid(node, 'expected a list');
  }

  /** The text as it is written, also for a number; '' if the value is missing. */
  #text(given: unknown): string {
    const node = this.#resolve(given);
    if (isEmpty(node)) return '';
    if (isScalar(node)) return node.source!;
    throw this.#invalid(node, 'expected a single value');
  }

  #resolve(node: unknown): unknown {
    if (!isAlias(node)) return node;
    const target = node.resolve(this.#document);
    if (target === undefined) throw this.#invalid(node, 'quote a value that starts with *');
    return target;
  }

  #check<T>(node: unknown, check: () => T): T {
    try {
      return check();
    } catch (error) {
      throw this.#invalid(node, (error as Error).message);
    }
  }

  /** @param at a node, or an offset in the file */
  #invalid(at: unknown, reason: string): MqError {
    const offset = typeof at === 'number' ? at : ((isNode(at) ? at.range?.[0] : 0) ?? 0);
    const { line } = this.#lines.linePos(offset);
    return new MqError('BAD_REQUEST', `${this.#path}:${line}: ${reason}; nothing was imported`);
  }
}

function isEmpty(node: unknown): boolean {
  return node === undefined || node === null || (isScalar(node) && node.value === null);
}
