import { MqError } from '@raftmq/base';
import { type AclEntry, type Action } from '@raftmq/auth';
import { type EntryId, type PolicyEntry } from './user-records.js';

/** The change of one entry: returns the new entry, or null if there is none afterwards. */
export interface AclEdit extends EntryId {
  readonly apply: (before: PolicyEntry | null) => PolicyEntry | null;
}

const EACH_ACTION: readonly Action[] = ['Pub', 'Sub', 'Create', 'Update', 'Delete', 'Get', 'List'];

/** Resolves `All` into the actions that it stands for. */
export function eachAction(actions: AclEntry['actions']): readonly Action[] {
  return EACH_ACTION.filter((action) => actions.includes(action) || actions.includes('All'));
}

/** Replaces the entry of the resource, as RocketMQ does. */
export function replacing(entry: PolicyEntry): AclEdit {
  return { ...entry, apply: () => entry };
}

/**
 * Adds actions to the entry of the resource. `apply` throws PRECONDITION_FAILED if a single entry
 * cannot express both the old and the new rule.
 */
export function granting(entry: PolicyEntry): AclEdit {
  const apply = (before: PolicyEntry | null): PolicyEntry => {
    if (before === null) return entry;
    const isSameScope = String(before.sourceIps.toSorted()) === String(entry.sourceIps.toSorted());
    if (before.decision === entry.decision && isSameScope) {
      const actions = new Set([...before.actions, ...entry.actions]);
      return { ...entry, actions: actions.has('All') ? ['All'] : [...actions] };
    }
    const added = eachAction(entry.actions);
    const coversOld =
      (isSameScope || entry.sourceIps.length === 0) &&
      eachAction(before.actions).every((action) => added.includes(action));
    if (entry.decision === 'Deny' && coversOld) return entry;
    throw new MqError(
      'PRECONDITION_FAILED',
      `a policy has one entry per resource, and "${describe(entry)}" cannot be combined with the existing "${describe(before)}"; ` +
        'revoke that entry first, or overwrite it with --replace',
    );
  };
  return { ...entry, apply };
}

/**
 * Removes actions from the entry of the resource.
 * @param decision null = an entry with either decision
 */
export function revoking(
  id: EntryId,
  actions: AclEntry['actions'],
  decision: AclEntry['decision'] | null,
): AclEdit {
  const apply = (before: PolicyEntry | null): PolicyEntry | null => {
    if (before === null || before.decision !== (decision ?? before.decision)) return before;
    const removed = eachAction(actions);
    const old = eachAction(before.actions);
    const left = old.filter((action) => !removed.includes(action));
    if (left.length === old.length) return before;
    return left.length === 0 ? null : { ...before, actions: left };
  };
  return { ...id, apply };
}

function describe({ decision, actions, resource, sourceIps }: AclEntry): string {
  const from = sourceIps.length === 0 ? '' : ` from ${sourceIps.join(',')}`;
  return `${decision} ${actions.join(',')} on ${resource}${from}`;
}
