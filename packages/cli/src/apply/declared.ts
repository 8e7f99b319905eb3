/* Validates the input of `raftmq apply`, without a cluster. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { checkPassword, PASSWORD_MASK } from '@raftmq/auth';
import { isMqError, MqError } from '@raftmq/base';
import { UsageError, type Variables } from '../command.js';
import { readPasswordFile } from '../password-input.js';
import { type Field } from './fields.js';
import { type Value } from './input.js';
import { type Given, type Kind, KINDS, users } from './kinds.js';

export type Resource = Given<Record<string, unknown>>;

/** The resources of each section that the input has, by {@link idOf}. */
export type Declared = ReadonlyMap<
  Kind,
  ReadonlyMap<string, { readonly given: Resource; readonly position: string }>
>;

export interface PasswordSources {
  readonly variables: Variables;
  /** Has one file per user; '' for none. */
  readonly directory: string;
}

const PASSWORD_KEYS = ['passwordEnv', 'passwordFile'];

/** `orders`, or `user/shop` for a quota. */
export function idOf({ idFields }: Kind, resource: Resource): string {
  return idFields.map((field) => resource[field]).join('/');
}

/** The name, YAML key and definition of each field. */
export function fieldsOf({
  fields,
}: Kind): (readonly [name: string, key: string, field: Field<unknown>])[] {
  return Object.entries<Field<unknown>>(fields).map(([name, field]) => [
    name,
    field.key ?? name,
    field,
  ]);
}

/** @throws MqError CONFIG_INVALID with one line for each invalid resource */
export function declaredIn(documents: readonly Value[], passwords: PasswordSources): Declared {
  const declared = new Map<Kind, Map<string, { given: Resource; position: string }>>();
  const problems: string[] = [];
  const collecting = (read: () => void): void => {
    try {
      read();
    } catch (error) {
      if (!isMqError(error)) throw error;
      problems.push(error.message);
    }
  };
  const add = (kind: Kind, item: Value): void => {
    const given = resourceOf(kind, item, passwords);
    const id = idOf(kind, given);
    const earlier = declared.get(kind)!.get(id);
    if (earlier !== undefined)
      item.fail(`${kind.noun} ${id} is also declared at ${earlier.position}`);
    declared.get(kind)!.set(id, { given, position: item.position });
  };
  for (const document of documents)
    collecting(() => {
      for (const [section, items] of document.mapping(KINDS.map((kind) => kind.section))) {
        // Only an explicit [] lets --prune empty a section.
        if (items.raw === null) continue;
        const kind = KINDS.find((one) => one.section === section)!;
        if (!declared.has(kind)) declared.set(kind, new Map());
        for (const item of items.list()) collecting(() => add(kind, item));
      }
    });
  if (documents.length === 0) problems.push('the input is empty');
  if (problems.length === 0) return declared;
  throw new MqError(
    'CONFIG_INVALID',
    ['nothing was changed, because the input is invalid:', ...problems].join('\n  '),
  );
}

function resourceOf(kind: Kind, item: Value, passwords: PasswordSources): Resource {
  const isUser = kind.section === users.section;
  if (isUser && item.raw instanceof Map && item.raw.has('password'))
    item.fail('a password cannot be in the file; use passwordEnv, passwordFile or --password-dir');
  const fields = fieldsOf(kind);
  const values = item.mapping(
    [...fields.map(([, key]) => key), ...(isUser ? PASSWORD_KEYS : [])],
    kind.idFields,
  );
  const given = Object.fromEntries(
    fields.flatMap(([name, key, field]) =>
      values.has(key) ? [[name, field.read(values.get(key)!)]] : [],
    ),
  ) as Resource;
  item.checked(() => kind.check?.(given));
  const password = isUser ? passwordOf(item, given.name, values, passwords) : null;
  if (password === null) return given;
  item.checked(() => checkPassword(password));
  if (password === PASSWORD_MASK) item.fail('the password is a mask of asterisks');
  return { ...given, password };
}

/** Errors do not quote passwordEnv or passwordFile, which may hold a password by mistake. */
function passwordOf(
  item: Value,
  user: string,
  values: ReadonlyMap<string, Value>,
  { variables, directory }: PasswordSources,
): string | null {
  const [variable, file] = PASSWORD_KEYS.map((key) => values.get(key));
  if (variable !== undefined && file !== undefined)
    item.fail('give either passwordEnv or passwordFile');
  if (variable !== undefined) {
    const password = Object.hasOwn(variables, variable.text()) ? variables[variable.text()] : '';
    return password || variable.fail('the environment variable is not set, or is empty');
  }
  const path = file === undefined ? join(directory, user) : resolve(item.directory, file.text());
  if (file === undefined && (directory === '' || !existsSync(path))) return null;
  try {
    return readPasswordFile(path);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return file?.fail('the file is missing, unreadable or empty') ?? item.fail(error.message);
  }
}
