import { errorText, loadConfig, type SettingsOf, type SettingsTable } from '@raftmq/base';
import { acceptsValue, scaledValue, type KeyRules } from '@raftmq/protocol';
import { COMMAND_LINE, propertiesIn, refuseAll, type Entry, type Variables } from './entries.js';
import { assessUnknownKey } from './unknown-keys.js';

/** The settings of a server, and how they came about. */
export interface Translated<T extends SettingsTable> {
  readonly settings: SettingsOf<T>;
  /** The settings that a key, a variable or a default of the start script sets. */
  readonly given: ReadonlySet<string>;
  /** Lines for the operator, such as the keys that are not needed. */
  readonly notes: readonly string[];
}

/**
 * Turns RocketMQ's keys, and RaftMQ's settings among them, into settings. Keys override environment
 * variables, as in RocketMQ, and variables override the defaults that the caller adds.
 *
 * Messages quote only the values of settings, because other keys may hold passwords.
 */
export class Translation<T extends SettingsTable> {
  readonly #table: T;
  readonly #variables: Variables;
  /** By setting. */
  readonly #chosen = new Map<string, Entry>();
  readonly #defaults = new Map<string, string>();
  /** The keys that the caller combines. */
  readonly #combined = new Map<string, Entry>();
  /** Keys by reason. */
  readonly #unneeded = new Map<string, string[]>();
  readonly #notes: string[] = [];
  readonly #problems: string[] = [];

  /** @param entries a later entry overrides an earlier one with the same key or setting */
  constructor(table: T, rules: KeyRules, entries: readonly Entry[], variables: Variables) {
    this.#table = table;
    this.#variables = variables;
    const tlsFile = entries.findLast(({ key }) => key === 'tls.config.file')?.value ?? '';
    const all = [...(tlsFile === '' ? [] : propertiesIn(tlsFile)), ...entries];
    const last = all.filter((entry) => all.findLast(({ key }) => key === entry.key) === entry);
    for (const entry of last) this.#take(entry, rules);
    this.#takeClientAuth();
  }

  /** A key of kind `combined`; undefined if it is absent or empty. */
  key(name: string): Entry | undefined {
    return this.#combined.get(name);
  }

  /** Whether a key of kind `combined` is `true`. */
  isTrue(name: string): boolean {
    const entry = this.key(name);
    if (entry !== undefined && !/^(true|false)$/i.test(entry.value))
      this.refuse(entry, 'must be true or false');
    return entry?.value.toLowerCase() === 'true';
  }

  /** Sets a setting because of a key. */
  set(setting: string, value: string, entry: Entry): void {
    const definition = this.#table[setting]!;
    const text = definition.kind === 'flag' ? value.toLowerCase() : value;
    const other = this.#chosen.get(setting);
    const fileOf = ({ from }: Entry): string => from.replace(/:\d+$/, '');
    try {
      const parsed = String(definition.parse(text));
      const isSameFile = other !== undefined && fileOf(other) === fileOf(entry);
      if (isSameFile && parsed !== String(definition.parse(other.value)))
        this.refuse(entry, `contradicts ${other.key} (${other.from}): remove one of them`);
      this.#chosen.set(setting, { ...entry, value: text });
    } catch (error) {
      const subject = setting === entry.key ? 'it' : `it sets ${setting}, which`;
      this.refuse(entry, `is "${entry.value}": ${subject} ${errorText(error)}`);
    }
  }

  /** Sets a setting unless a key or a variable does. */
  setDefault(setting: keyof T & string, value: string | number | boolean): void {
    this.#defaults.set(setting, String(value));
  }

  /** Reports keys as not needed. Absent keys are skipped. */
  skip(reason: string, ...entries: (Entry | undefined)[]): void {
    for (const entry of entries)
      if (entry !== undefined)
        this.#unneeded.set(reason, [...(this.#unneeded.get(reason) ?? []), entry.key]);
  }

  note(line: string): void {
    this.#notes.push(line);
  }

  /** Records a problem, so that one start reports all of them. */
  refuse({ key, from }: Entry, predicate: string): void {
    this.#problems.push(`${key} (${from}) ${predicate}`);
  }

  /** The settings so far. @throws MqError CONFIG_INVALID for an invalid variable */
  peek(): Translated<T> {
    const given = new Set<string>();
    const flags = Object.fromEntries([...this.#chosen].map(([name, { value }]) => [name, value]));
    const entries = [...this.#defaults].map(([name, value]) => ({ name, value, line: 0 }));
    const sources = { flags, environment: this.#variables, file: { path: 'defaults', entries } };
    const unneeded = [...this.#unneeded].map(
      ([reason, keys]) => `not needed: ${keys.join(', ')} (${reason})`,
    );
    const settings = loadConfig(this.#table, sources, given);
    return { settings, given, notes: [...unneeded, ...this.#notes] };
  }

  /**
   * @param obstacles what else prevents the start, so that one error lists everything
   * @throws MqError CONFIG_INVALID with a line for each refused key, if there is one
   */
  finish(obstacles: readonly string[]): Translated<T> {
    if (this.#problems.length > 0) refuseAll([...this.#problems, ...obstacles]);
    return this.peek();
  }

  #take(entry: Entry, rules: KeyRules): void {
    const { key, value } = entry;
    const rule = rules.get(key);
    if (rule === undefined) {
      if (Object.hasOwn(this.#table, key)) return this.set(key, value, entry);
      return this.#takeUnknown(entry, rules);
    }
    // `mqbroker -p` prints a key without a value in this way.
    if (value === '') return;
    if (rule.kind === 'setting') this.set(rule.setting, scaledValue(rule, value), entry);
    else if (rule.kind === 'combined') this.#combined.set(key, entry);
    else if (rule.kind === 'unneeded') this.skip(rule.reason, entry);
    else if (acceptsValue(rule, value)) this.skip('RaftMQ always behaves this way', entry);
    else this.refuse(entry, `is not supported with this value: ${rule.remedy}. Remove the key`);
  }

  #takeUnknown(entry: Entry, rules: KeyRules): void {
    const { key, from } = entry;
    const { meant, isHarmless } = assessUnknownKey(key, rules, Object.keys(this.#table));
    const hint = meant === undefined ? null : `; did you mean ${meant}?`;
    if (isHarmless && from !== COMMAND_LINE)
      return this.note(`warning: ${key} (${from}) is not a known key, and is ignored${hint ?? ''}`);
    const risk = isHarmless ? '' : ', and ignoring it could weaken security or durability';
    this.refuse(entry, `is not a known key${risk}${hint ?? '; correct or remove it'}`);
  }

  #takeClientAuth(): void {
    const entry = this.key('tls.server.need.client.auth');
    if (entry !== undefined)
      this.set('tlsClientAuth', entry.value.toLowerCase().replace(/^require$/, 'required'), entry);
    const ca = this.#chosen.get('tlsClientCaFile');
    if (ca?.key !== 'tls.server.trustCertPath') return;
    if (this.peek().settings['tlsClientAuth'] !== 'none') return;
    this.#chosen.delete('tlsClientCaFile');
    this.skip('client certificates are not verified', ca);
  }
}
