/*
 * The file of named contexts. A context is a saved set of connection flags for one cluster.
 * `connection.ts` applies contexts, and `commands/context.ts` edits them.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { errorText, replaceFileSync } from '@raftmq/base';
import { UsageError, type Variables } from './command.js';

const NAME_PATTERN = /^\w[\w.-]{0,63}$/;

/** Flag values by flag name. The entry `password` is not a flag, and holds a saved password. */
export type Context = Readonly<Record<string, string>>;

/** The contents of the file. */
export interface Contexts {
  /** The context of commands that name no cluster; null for none. */
  current: string | null;
  readonly byName: Map<string, Context>;
}

/** The path of the file, or null if the environment names no directory for it. */
export function contextsPath(variables: Variables): string | null {
  const { XDG_CONFIG_HOME, APPDATA, HOME } = variables;
  const directory = XDG_CONFIG_HOME || APPDATA || (HOME && join(HOME, '.config'));
  return directory ? join(directory, 'raftmq', 'contexts.json') : null;
}

/**
 * Reads the file. A missing file has no contexts.
 *
 * @throws UsageError if the file is unreadable or malformed
 */
export function readContexts(variables: Variables): Contexts {
  const path = contextsPath(variables);
  const none = { current: null, byName: new Map<string, Context>() };
  if (path === null) return none;
  let text;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    // A service often inherits a `HOME` that it may not enter.
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as { code: string }).code)) return none;
    throw new UsageError(`cannot read ${path}: ${errorText(error)}`);
  }
  const contexts = parse(text);
  if (contexts === null) throw new UsageError(`${path} is malformed; correct or delete the file`);
  return contexts;
}

/** Returns null instead of the parser's error, which may quote a password. */
function parse(text: string): Contexts | null {
  try {
    const file = JSON.parse(text) as { current?: string | null; contexts: Record<string, Context> };
    const byName = new Map(Object.entries(file.contexts));
    const values = [...byName.values()].flatMap((context) => Object.values(context));
    const isValid = values.every((value) => typeof value === 'string');
    return isValid ? { current: file.current ?? null, byName } : null;
  } catch {
    return null;
  }
}

/**
 * Replaces the file atomically. Only its owner can read it.
 *
 * @throws UsageError if the environment names no directory for it
 */
export function writeContexts(variables: Variables, { current, byName }: Contexts): void {
  const path = contextsPath(variables);
  if (path === null)
    throw new UsageError('there is no directory for contexts: set HOME or XDG_CONFIG_HOME');
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const text = JSON.stringify({ current, contexts: Object.fromEntries(byName) }, null, 2);
  const temporary = `${path}.${process.pid}.tmp`;
  writeFileSync(temporary, `${text}\n`, { mode: 0o600, flush: true });
  replaceFileSync(temporary, path);
}

/** @throws UsageError unless a context can have this name */
export function checkContextName(name: string): void {
  if (!NAME_PATTERN.test(name))
    throw new UsageError(`"${name}" is not a context name: use letters, digits, ".", "_" and "-"`);
}

/** @throws UsageError if there is no context with this name */
export function contextNamed({ byName }: Contexts, name: string): Context {
  const context = byName.get(name);
  if (context !== undefined) return context;
  const known = byName.size === 0 ? '' : `; the contexts are ${[...byName.keys()].join(', ')}`;
  throw new UsageError(
    `there is no context "${name}"${known}. Create it with "raftmq context set ${name}"`,
  );
}
