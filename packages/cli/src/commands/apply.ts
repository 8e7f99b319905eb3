import { statSync } from 'node:fs';
import pMap from 'p-map';
import { Document, isScalar, stringify, visit } from 'yaml';
import { errorText } from '@raftmq/base';
import { declaredIn } from '../apply/declared.js';
import { readDocuments } from '../apply/input.js';
import { type Cluster, KINDS, users } from '../apply/kinds.js';
import {
  CONCURRENT_READS,
  type Change,
  exportResources,
  type FieldChange,
  planChanges,
} from '../apply/plan.js';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  printJson,
  UsageError,
} from '../command.js';
import { confirm, YES_OPTION } from '../confirm.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { counted } from '../output.js';
import { warnOfPlainText } from './access-text.js';

const SIGNS = { create: '+', update: '~', delete: '-' } as const;
const SECTIONS = KINDS.map(({ section }) => section);

/** `raftmq apply`. */
export const applyCommand: Command = {
  positionals: [],
  options: {
    file: {
      short: 'f',
      value: 'PATH',
      doc: 'a YAML file, a directory of them, or - for standard input',
      multiple: true,
    },
    'dry-run': { doc: 'show the differences, and change nothing' },
    prune: { doc: 'also delete what the sections of the input do not list' },
    ...YES_OPTION,
    'allow-message-loss': { doc: 'permit a lower retention, and deletions that drop messages' },
    'password-dir': { value: 'DIR', doc: 'a directory with one password file per user name' },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    `The sections are ${SECTIONS.join(', ')}; "raftmq export" shows their fields. A field that you omit keeps its value. A user's password comes from passwordEnv, passwordFile or --password-dir.`,
    'If any part of the input is invalid or any change is refused, nothing is changed.',
  ],
  run: async (context) => {
    const { options, output, variables } = context;
    options.required('file');
    const directory = options.text('password-dir');
    if (directory !== '' && statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true)
      throw new UsageError(`--password-dir is "${directory}"; it must be a directory`);
    const documents = [];
    for (const path of options.list('file')) documents.push(...(await readDocuments(path)));
    const declared = declaredIn(documents, { variables, directory });
    const resources = [...declared.values()].flatMap((section) => [...section.values()]);
    if (resources.some(({ given }) => given.password !== undefined)) warnOfPlainText(context);

    return withCluster(context, async (cluster) => {
      const { changes, unchanged } = await planChanges(cluster, declared, options.flag('prune'));
      const dryRun = options.flag('dry-run');
      const isJson = options.flag('json');
      if (!isJson) for (const line of changes.flatMap(diffLines)) output.data(line);
      const refused = changes.filter(({ refusal }) => refusal !== null);
      for (const change of refused)
        output.note(
          `${change.position ?? '--prune'}: cannot ${titleOf(change)}: ${change.refusal}`,
        );
      const { applied, error } =
        dryRun || refused.length > 0 ? { applied: 0, error: null } : await make(context, changes);

      const count = (action: Change['action']): number =>
        changes.filter((one) => one.action === action).length;
      const created = count('create');
      const updated = count('update');
      const deleted = count('delete');
      if (isJson) {
        const rows = changes.map(({ make: _make, losses: _losses, ...change }, i) => ({
          ...change,
          applied: i < applied,
        }));
        printJson(output, { dryRun, changes: rows, unchanged, error });
      } else if (refused.length > 0)
        output.data(`Nothing was changed: ${counted(refused.length, 'change')} refused.`);
      else if (error !== null)
        output.data(
          `Applied ${applied} of ${counted(changes.length, 'change')}. Fix the error, and run the command again.`,
        );
      else if (dryRun)
        output.data(
          `Dry run: ${created} to create, ${updated} to update, ${deleted} to delete, ${unchanged} unchanged.`,
        );
      else
        output.data(
          `${created} created, ${updated} updated, ${deleted} deleted, ${unchanged} unchanged.`,
        );
      return refused.length === 0 && error === null ? 0 : 1;
    });
  },
};

/** Stops at the first failure, so that nothing is deleted after its replacement has failed. */
async function make(
  context: CommandContext,
  changes: readonly Change[],
): Promise<{ readonly applied: number; readonly error: string | null }> {
  const { options, output } = context;
  const losses = options.flag('yes') ? [] : await lossesOf(changes);
  if (losses.length > 0) await confirm(context, 'apply these changes', () => losses);
  for (const [applied, change] of changes.entries()) {
    try {
      await change.make();
      output.note(`applied: ${titleOf(change)}`);
    } catch (caught) {
      const error = `${titleOf(change)}: ${errorText(caught)}`;
      output.note(`failed, and may be partly applied: ${error}`);
      for (const later of changes.slice(applied + 1)) output.note(`not applied: ${titleOf(later)}`);
      return { applied, error };
    }
  }
  return { applied: changes.length, error: null };
}

async function lossesOf(changes: readonly Change[]): Promise<string[]> {
  const lines = await pMap(
    changes,
    async ({ kind, name, losses }) => (await losses()).map((line) => `${kind} ${name}: ${line}`),
    { concurrency: CONCURRENT_READS },
  );
  return lines.flat();
}

function titleOf({ action, kind, name }: Change): string {
  return `${action} ${kind} ${name}`;
}

function diffLines({ action, kind, name, fields }: Change): string[] {
  return [
    `${SIGNS[action]} ${kind} ${name}`,
    ...fields.flatMap(fieldLines).map((line) => `    ${line}`),
  ];
}

function fieldLines({ field, before, after }: FieldChange): string[] {
  const inline = (value: unknown): string =>
    typeof value === 'string'
      ? value
      : stringify(value, { collectionStyle: 'flow', lineWidth: 0 }).trim();
  if (field !== 'permissions')
    return [`${field}: ${before === undefined ? '' : `${inline(before)} -> `}${inline(after)}`];
  const [old, wanted] = [before ?? [], after].map(
    (list) => new Set((list as unknown[]).map(inline)),
  );
  return [
    `${field}:`,
    ...[...old!].filter((entry) => !wanted!.has(entry)).map((entry) => `  - ${entry}`),
    ...[...wanted!].filter((entry) => !old!.has(entry)).map((entry) => `  + ${entry}`),
  ];
}

/** `raftmq export`. */
export const exportCommand: Command = {
  positionals: [],
  options: {
    only: {
      value: 'SECTIONS',
      doc: `some of ${SECTIONS.join(', ')}; separate them with commas`,
      choices: SECTIONS,
      multiple: true,
    },
    ...ADMIN_OPTIONS,
    ...JSON_OPTION,
  },
  notes: [
    'The output is input for "raftmq apply". It has no passwords, messages or consumer offsets, and no system, retry or dead-letter topics.',
  ],
  run: (context) => {
    const { options, output } = context;
    const sections = options.has('only')
      ? options
          .list('only')
          .flatMap((list) => list.split(','))
          .map((only) => options.with({ only }).choice('only', SECTIONS))
      : SECTIONS;
    return withCluster(context, async (cluster) => {
      const { mode, user } = cluster.identity;
      if (mode === 'enforce' && user?.type === 'Normal')
        cluster.warn(
          `the export has only the topics and consumer groups that ${user.name} may list`,
        );
      const resources = await exportResources(
        cluster,
        KINDS.filter(({ section }) => sections.includes(section)),
      );
      if (options.flag('json')) return printJson(output, resources);
      // Helm and other YAML 1.1 readers take names such as "on" for booleans unless they are quoted.
      const document = new Document(resources, {
        aliasDuplicateObjects: false,
        compat: 'yaml-1.1',
      });
      visit(document, {
        Seq: (_, list) => void (list.flow = list.items.every((item) => isScalar(item))),
      });
      if ((resources[users.section]?.length ?? 0) > 0)
        document.commentBefore =
          ' Passwords are not exported. To create these users, apply with --password-dir.';
      output.data(document.toString({ flowCollectionPadding: false }).trimEnd());
      return 0;
    });
  },
};

function withCluster(
  { options, output }: CommandContext,
  run: (cluster: Cluster) => Promise<number>,
): Promise<number> {
  return withAdmin(options, async (admin) =>
    run({
      admin,
      brokerGroups: (await admin.brokerGroups.list()).map(({ name }) => name),
      identity: await admin.access.whoAmI(),
      allowsLoss: options.flag('allow-message-loss'),
      warn: (text) => output.note(`warning: ${text}`),
    }),
  );
}
