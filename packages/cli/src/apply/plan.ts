/*
 * Declarative administration: compares YAML with a cluster for `raftmq apply`, and writes a cluster
 * as YAML for `raftmq export` (`docs/internals/adr/0051-apply-and-export.md`).
 *
 * Invariants: planning changes nothing. A field that the input omits keeps its value. Passwords
 * appear in no result.
 */
import pMap from 'p-map';
import { MqError } from '@raftmq/base';
import { type Declared, fieldsOf, idOf, type Resource } from './declared.js';
import { type Field, type UserSpec } from './fields.js';
import { type Cluster, type Kind, KINDS, users } from './kinds.js';

export const CONCURRENT_READS = 8;

/** Values are spelled as in YAML. `before` is absent for a new resource. */
export interface FieldChange {
  readonly field: string;
  readonly before?: unknown;
  readonly after: unknown;
}

export interface Change {
  readonly action: 'create' | 'update' | 'delete';
  readonly kind: string;
  readonly name: string;
  /** `FILE:LINE`; null for a deletion. */
  readonly position: string | null;
  readonly fields: readonly FieldChange[];
  /** Why the change must not be made. */
  readonly refusal: string | null;
  /** Lists what the change destroys; nothing if it is harmless. */
  readonly losses: () => Promise<string[]>;
  readonly make: () => Promise<unknown>;
}

export interface Plan {
  /** In the order in which to make them. */
  readonly changes: readonly Change[];
  readonly unchanged: number;
}

function written(field: Field<unknown>, value: unknown): unknown {
  return field.write === undefined ? value : field.write(value);
}

/** @param prunes also deletes what the sections of the input do not list */
export async function planChanges(
  cluster: Cluster,
  declared: Declared,
  prunes: boolean,
): Promise<Plan> {
  const changes: Change[] = [];
  const caller = cluster.identity.user?.name;
  let unchanged = 0;
  for (const kind of KINDS) {
    const wanted = declared.get(kind);
    if (wanted === undefined || (wanted.size === 0 && !prunes)) continue;
    const loaded = await kind.load(cluster, (name) => prunes || wanted.has(name));
    const stored = new Map(loaded.map((one) => [idOf(kind, one), one]));
    const isUser = kind.section === users.section;
    const pruned = [...stored.keys()].filter(
      (id) => prunes && !wanted.has(id) && !(isUser && id === caller),
    );
    const found = await pMap(
      [...wanted.keys(), ...pruned.sort()],
      (id) => changeOf(cluster, kind, stored.get(id) ?? null, wanted.get(id) ?? null),
      { concurrency: CONCURRENT_READS },
    );
    unchanged += found.filter((change) => change === null).length;
    const own = found.flatMap((change) => change ?? []);
    changes.push(...(isUser ? keepingSuperUser(own, loaded) : own));
  }
  const rank = ({ action, kind, name, fields }: Change): number => {
    // A quota can limit what is created, and the caller's own change can end its access.
    if (kind === 'quota') return 0;
    if (kind === users.noun && name === caller) return 4;
    if (action === 'delete') return 3;
    return kind === users.noun && fields.some(endsSuperUser) ? 2 : 1;
  };
  return { changes: changes.sort((a, b) => rank(a) - rank(b)), unchanged };
}

async function changeOf(
  cluster: Cluster,
  kind: Kind,
  stored: Resource | null,
  wanted: { readonly given: Resource; readonly position: string } | null,
): Promise<Change | null> {
  const about = {
    kind: kind.noun,
    name: idOf(kind, (wanted?.given ?? stored)!),
    position: wanted?.position ?? null,
  };
  if (wanted === null) {
    const refusal = (await kind.refusal?.(cluster, stored, null)) ?? null;
    const make = async (): Promise<unknown> => {
      // Messages may have arrived while the plan waited for its confirmation.
      const late = (await kind.refusal?.(cluster, stored, null)) ?? null;
      if (late !== null) throw new MqError('PRECONDITION_FAILED', late);
      return kind.remove(cluster, stored!);
    };
    const losses = async (): Promise<string[]> =>
      (await kind.losses?.(cluster, stored!, null)) ?? ['its definition'];
    return { action: 'delete', ...about, fields: [], refusal, losses, make };
  }
  const given: Resource = kind.normalize?.(cluster, wanted.given) ?? wanted.given;
  const values: Record<string, unknown> = {};
  const fields: FieldChange[] = [];
  for (const [name, key, field] of fieldsOf(kind)) {
    if (!(name in given)) continue;
    const after = written(field, given[name]);
    const before = stored === null ? undefined : written(field, stored[name]);
    const isId = kind.idFields.includes(name);
    if (!isId && JSON.stringify(before) === JSON.stringify(after)) continue;
    values[name] = given[name];
    if (!isId) fields.push({ field: key, before, after });
  }
  const { password } = given;
  if (
    password !== undefined &&
    !(
      stored !== null &&
      (await cluster.admin.access.hasPassword(stored as unknown as UserSpec, password))
    )
  ) {
    values['password'] = password;
    fields.push({
      field: 'password',
      ...(stored === null ? {} : { before: '(hidden)' }),
      after: '(new)',
    });
  }
  if (stored !== null && fields.length === 0) return null;
  const changed = values as Resource;
  return {
    action: stored === null ? 'create' : 'update',
    ...about,
    fields,
    refusal: (await kind.refusal?.(cluster, stored, changed)) ?? null,
    losses: async () => (stored && (await kind.losses?.(cluster, stored, changed))) ?? [],
    make: () => kind.put(cluster, stored, changed),
  };
}

function endsSuperUser({ field, after }: FieldChange): boolean {
  return (field === 'type' && after === 'Normal') || (field === 'enabled' && after === false);
}

/** Refuses the changes that would leave no enabled Super user. */
function keepingSuperUser(
  changes: readonly Change[],
  stored: readonly Resource[],
): readonly Change[] {
  const isSuper = ({ type, enabled }: Record<string, unknown>): boolean =>
    type === 'Super' && enabled !== false;
  const after = new Map<string, Record<string, unknown>>(stored.map((user) => [user.name, user]));
  for (const { action, name, fields } of changes)
    if (action === 'delete') after.delete(name);
    else
      after.set(name, {
        ...after.get(name),
        ...Object.fromEntries(fields.map((one) => [one.field, one.after])),
      });
  if ([...after.values()].some(isSuper)) return changes;
  const last = new Set(stored.filter(isSuper).map(({ name }) => name));
  return changes.map((change) =>
    last.has(change.name)
      ? { ...change, refusal: 'no enabled Super user would be left; declare one' }
      : change,
  );
}

/** Returns the resources of a cluster by section, with all fields, spelled as in YAML. */
export async function exportResources(
  cluster: Cluster,
  kinds: readonly Kind[],
): Promise<Record<string, object[]>> {
  const sections: Record<string, object[]> = {};
  for (const kind of kinds) {
    const stored: Resource[] = await kind.load(cluster, () => true);
    await kind.checkExport?.(cluster);
    stored.sort((a, b) => (idOf(kind, a) < idOf(kind, b) ? -1 : 1));
    sections[kind.section] = stored.map((one) =>
      Object.fromEntries(
        fieldsOf(kind).map(([name, key, field]) => [key, written(field, one[name])]),
      ),
    );
  }
  return sections;
}
