import { setTimeout as pause } from 'node:timers/promises';
import { errorText, MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { remainderKinds } from '@raftmq/protocol';
import {
  type Command,
  type CommandContext,
  JSON_OPTION,
  type OptionTable,
  printChange,
} from '../command.js';
import { ADMIN_OPTIONS, withAdmin } from '../connection.js';
import { planAdditions, planRemovals, type ReplicaChange } from '../kubernetes/membership.js';
import { readReports, type Release } from '../kubernetes/release.js';
import { growVolumes, inClusterApi, replaceStuckPods } from '../kubernetes/workloads.js';
import { kindOf, LINGER_SECONDS, moveBrokerGroup } from './cluster-moves.js';

const RETRY_MS = 2_000;
const JOIN_SECONDS = 30;
const TIMEOUT_MS_MAX = 30 * 86_400_000;

const RELEASE_OPTIONS: OptionTable = {
  release: { value: 'NAME', doc: 'the Helm release' },
  domain: { value: 'DOMAIN', doc: "the DNS domain of the release's namespace" },
  'broker-group': { value: 'NAME', doc: 'a broker group of the release', multiple: true },
  replicas: { value: 'COUNT', doc: 'replicas per broker group' },
  timeout: { value: 'DURATION', default: '4m', doc: 'fail after waiting this long' },
  ...ADMIN_OPTIONS,
  ...JSON_OPTION,
};

/** `raftmq kubernetes prepare`. */
export const kubernetesPrepareCommand: Command = {
  positionals: [],
  options: {
    abandon: {
      value: 'KIND',
      doc: 'as for "raftmq cluster decommission"',
      choices: remainderKinds,
      multiple: true,
    },
    ...RELEASE_OPTIONS,
  },
  notes: [
    'The chart runs this before an upgrade or a rollback. If the change is not possible, the command changes nothing and prints the steps to take.',
  ],
  run: async (context) => {
    const { options, output, signal } = context;
    const release = releaseOf(context);
    const removals = planRemovals(release, await readReports(release));
    const endMs = endOf(context);
    const abandon = options.list('abandon').map(kindOf);
    for (const name of removals.brokerGroups) {
      const seconds = Math.max(1, Math.round((endMs - performance.now()) / 1_000));
      await asBroker(context, (admin) =>
        moveBrokerGroup(admin, context, { name, goal: 'left', abandon, seconds }),
      ).catch((error: unknown) => {
        output.note(
          `No pod was deleted, and ${name} may have stopped taking new messages. To continue, let consumers finish or set broker.abandon, and repeat the Helm command. To cancel, upgrade with ${name} in broker.groups.`,
        );
        throw error;
      });
    }
    if (removals.brokerGroups.length > 0) {
      output.note(`waiting ${LINGER_SECONDS} s for clients to refresh their routes`);
      await pause(LINGER_SECONDS * 1_000, undefined, { signal });
    }
    await change(context, 'remove', removals.replicas);
    printChange(context, 'the cluster is ready for the change', removals);
    return 0;
  },
};

/** `raftmq kubernetes reconcile`. */
export const kubernetesReconcileCommand: Command = {
  positionals: [],
  options: {
    'replace-stuck-pods': {
      doc: 'until the update is complete, delete the pods that are outdated and not ready',
    },
    'volume-size': { value: 'QUANTITY', doc: 'grow smaller volumes to this size, such as 100Gi' },
    ...RELEASE_OPTIONS,
  },
  notes: [
    'The chart runs this during and after an upgrade or a rollback. Only --replace-stuck-pods and --volume-size use the Kubernetes API.',
  ],
  run: async (context) => {
    const { options, output, variables } = context;
    const release = releaseOf(context);
    const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '' } = variables;
    const api = inClusterApi(release, host, port);
    const note = (text: string): void => output.note(text);
    const steps = [repeat(context, () => reconcileMembers(context, release))];
    if (options.flag('replace-stuck-pods')) {
      // The quorum does not depend on this step, so a pod without access to the API skips it.
      const canConnect = await api(
        'GET',
        `pods/${release.name}-${release.brokerGroups[0]!}-0`,
      ).then(
        () => true,
        (error: unknown) => note(`cannot replace stuck pods: ${errorText(error)}`),
      );
      const replace = async (): Promise<string | null> =>
        (await replaceStuckPods(api, release, note)) ? null : 'the update of all pods';
      if (canConnect === true) steps.push(repeat(context, replace));
    }
    if (options.has('volume-size')) {
      const size = options.text('volume-size');
      steps.push(repeat(context, () => growVolumes(api, release, size, note).then(() => null)));
    }
    for (const step of await Promise.allSettled(steps))
      if (step.status === 'rejected') throw step.reason;
    printChange(context, 'the cluster matches the release', release);
    return 0;
  },
};

/** @returns what the release still waits for; null if it is complete */
async function reconcileMembers(context: CommandContext, release: Release): Promise<string | null> {
  const reports = await readReports(release);
  const { additions, awaited } = planAdditions(release, reports);
  await change(context, 'add', additions);
  if (awaited.length > 0) return awaited.join(', ');
  // A hook was skipped, or the Job of an earlier revision added a replica after the hook ran.
  await change(context, 'remove', planRemovals(release, reports).replicas);
  await asBroker(context, async (admin) => {
    for (const name of release.brokerGroups)
      await moveBrokerGroup(admin, context, { name, goal: 'active', seconds: JOIN_SECONDS });
  });
  return null;
}

async function change(
  context: CommandContext,
  kind: 'add' | 'remove',
  changes: readonly ReplicaChange[],
): Promise<void> {
  for (const one of changes) {
    const voters = await asBroker(context, (admin) => admin.replicas[kind](one));
    context.output.note(`the replicas of ${one.brokerGroup} are now ${voters.join(', ')}`);
  }
}

/** Repeats a step, also after an error, until it waits for nothing or `--timeout` is over. */
async function repeat(context: CommandContext, step: () => Promise<string | null>): Promise<void> {
  const { output, signal } = context;
  const endMs = endOf(context);
  for (let printed = ''; ; await pause(RETRY_MS, undefined, { signal })) {
    const state = await step().then(
      (awaited) => (awaited === null ? null : `waiting for ${awaited}`),
      (error: unknown) => `retrying: ${errorText(error)}`,
    );
    if (state === null) return;
    if (performance.now() >= endMs) throw new MqError('REQUEST_TIMEOUT', `still ${state}`);
    if (state !== printed) output.note((printed = state));
  }
}

function endOf({ options }: CommandContext): number {
  return performance.now() + options.durationMs('timeout', 1_000, TIMEOUT_MS_MAX);
}

function releaseOf({ options }: CommandContext): Release {
  options.required('broker-group');
  return {
    name: options.required('release'),
    domain: options.required('domain'),
    brokerGroups: options.list('broker-group'),
    replicas: options.integer('replicas', 1, 5),
  };
}

/** Uses the cluster secret, so that an upgrade does not depend on the password of a user. */
async function asBroker<T>(
  { options }: CommandContext,
  work: (admin: AdminClient) => Promise<T>,
): Promise<T> {
  options.required('cluster-secret-file');
  return await withAdmin(options, work);
}
