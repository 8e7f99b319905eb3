import { setTimeout as sleep } from 'node:timers/promises';
import { isMqError, MqError } from '@raftmq/base';
import { type adminProto } from '@raftmq/rpc';
import { callFailure, isTransportFailure } from '../status-error.js';
import {
  type AdminCalls,
  type AdminRequest,
  CHANGE_TIMEOUT_MS,
  checkResult,
} from './admin-calls.js';
import {
  assess,
  recover,
  type AssessOptions,
  type RecoverOptions,
  type RecoveryAssessment,
} from './group-recovery.js';
import { type ReplicaUse } from './model.js';
import { leaderFirst } from './replica-view.js';
import { scrub, type ScrubOptions, type ScrubReport } from './scrub.js';

/** Options of a Raft membership change. Several replicas are changed sequentially. */
export interface ReplicaChangeOptions {
  /** The broker group to change. */
  readonly brokerGroup: string;
  /** Each replica as `id@raftHost:raftPort@grpcHost:grpcPort`, or only `id` for a removal. */
  readonly replicas: readonly string[];
  /** Called about ten times per second. */
  readonly onProgress?: (replica: string, progress: ReplicaProgress) => void;
  /** Maximum time without progress in milliseconds. Copying is progress. Default: 30,000. */
  readonly timeoutMs?: number;
  /** Removes or replaces a replica that may have the only copy of some messages. Default: false. */
  readonly allowMessageLoss?: boolean | undefined;
}

/** The progress of a membership change. */
export interface ReplicaProgress {
  /**
   * `waiting` for a leader that can start the change, `connecting` to the replica, `installing` a
   * snapshot, `learning` (catching up on the log), `committing` the new membership, or `done`.
   */
  readonly stage: 'waiting' | 'connecting' | 'installing' | 'learning' | 'committing' | 'done';
  /** The number of log entries that the replica lacks while `learning`. */
  readonly entriesBehind: number;
  /** The node IDs of the voters. */
  readonly voters: readonly number[];
  /**
   * The archive files that an added or replacing replica has yet to
   * fetch, which it continues after `done`. Absent if that is unknown.
   */
  readonly lackedArchive?: {
    /** The number of files. */
    readonly files: number;
    /** Their size in bytes, without the data that stays in S3. */
    readonly sizeBytes: number;
  };
  /** Reported once, if a removed replica that does not respond may have the only copy of messages. */
  readonly warning?: string;
}

/** Options of {@link ReplicasApi.readSnapshot}. */
export interface ReadSnapshotOptions {
  /** The gRPC address of the replica, as `host:port`. */
  readonly address: string;
  /** The call waits until the replica has applied the log entry with this index. */
  readonly throughIndex: number;
}

/** Options of {@link ReplicasApi.readArchive}. */
export interface ReadArchiveOptions {
  /** The gRPC address of the replica, as `host:port`. */
  readonly address: string;
  /** The name of an archive file that a snapshot lists. */
  readonly name: string;
  /** The part of the file to read. */
  readonly part: 'data' | 'index';
  /** The first byte to read. */
  readonly offsetBytes: number;
}

/** Options of {@link ReplicasApi.readLog}. */
export interface ReadLogOptions {
  /** The gRPC address of the replica, as `host:port`. */
  readonly address: string;
  /** The index of the entry before the first entry to read. */
  readonly afterIndex: number;
  /** The term of the entry at `afterIndex`. */
  readonly afterTerm: number;
  /** The index of the last entry to read. */
  readonly throughIndex: number;
}

/** Options of {@link ReplicasApi.checkStop}. */
export interface CheckStopOptions {
  /** The broker group. */
  readonly brokerGroup: string;
  /** The node ID of the replica. */
  readonly nodeId: number;
}

type ChangeKind = 'add' | 'remove' | 'replace';

const POLL_MS = 100;
const STALL_TIMEOUT_MS = 30_000;
/** Allows for a busy disk. */
const READ_LOG_TIMEOUT_MS = 30_000;
/** The longest call that a server allows. */
const READ_SNAPSHOT_TIMEOUT_MS = 300_000;
/** The replicas may have to read their whole logs. */
const LOSS_TIMEOUT_MS = 300_000;

/** Options of {@link ReplicasApi.promote}. */
export interface PromoteOptions {
  /** The broker group, which must be a master-slave pair. */
  readonly brokerGroup: string;
  /** Only checks that the slave can be promoted, and reports what could be lost. Default: false. */
  readonly dryRun?: boolean | undefined;
  /** Promotes a slave that is known to lack confirmed messages. Default: false. */
  readonly allowMessageLoss?: boolean | undefined;
}

/** What a promotion does. Everything that only the old master has after `lastIndex` is lost. */
export interface Promotion extends Omit<adminProto.PromoteSlaveResponse, 'result'> {}

/**
 * Log entries or archive files of which no replica has an intact copy, and the messages in them.
 * If `copyTerm` is not 0, replica `copyNodeId` has a copy of the entries that fits but cannot be proven.
 */
export interface Loss extends Omit<adminProto.AcceptLossResponse, 'result'> {}

/** Options of {@link ReplicasApi.findLoss}. */
export interface FindLossOptions {
  /** The broker group. */
  readonly brokerGroup: string;
}

/** Options of {@link ReplicasApi.acceptLoss}. */
export interface AcceptLossOptions extends FindLossOptions {
  /** The result of {@link ReplicasApi.findLoss}. No other loss is accepted. */
  readonly loss: Loss;
}

/** Manages the replicas of broker groups. Available as `AdminClient.replicas`. */
export class ReplicasApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Adds replicas to a running broker group and waits until they vote. They may then still lack
   * archive files: see {@link ReplicaProgress.lackedArchive}. The call is idempotent.
   * @returns the node IDs of the voters after the change
   * @throws MqError `BAD_REQUEST` or `PRECONDITION_FAILED` if the change of a replica was rejected,
   * or `REQUEST_TIMEOUT` if it stalled. A stalled change may still take effect.
   */
  add(options: ReplicaChangeOptions): Promise<readonly number[]> {
    return this.#change('add', options);
  }

  /**
   * Makes the slave of a master-slave pair its master. The old master can then rejoin only as the
   * slave.
   * @throws MqError `PRECONDITION_FAILED` if the master is alive, no slave with a whole log responds, or
   * the slave lacks confirmed messages and `allowMessageLoss` is not set;
   * `BAD_REQUEST` if the broker group is unknown
   */
  async promote({
    brokerGroup,
    dryRun = false,
    allowMessageLoss = false,
  }: PromoteOptions): Promise<Promotion> {
    const { replicas, leaderId } = await this.#calls.brokerGroup(brokerGroup);
    const slave = replicas.find(({ pairRole }) => pairRole === 'slave');
    if (slave === undefined) {
      const isPair = replicas.some(({ pairRole }) => pairRole === 'master');
      throw new MqError(
        'PRECONDITION_FAILED',
        isPair && leaderId >= 0
          ? `the master of ${brokerGroup} is alive, and its slave is down: see "raftmq raft status"`
          : `${brokerGroup} has no running slave with a complete log. Only a master-slave pair is promoted; other broker groups elect their leader: see "raftmq raft status"`,
      );
    }
    const { result, ...promotion } = await this.#calls.unary(
      [slave.grpcAddress],
      'PromoteSlave',
      { brokerGroup, dryRun, allowMessageLoss },
      CHANGE_TIMEOUT_MS,
    );
    checkResult(result);
    return promotion;
  }

  /**
   * Collects the reports of a broker group's members, and returns what it needs in order to have a
   * leader. Changes nothing.
   * @throws MqError `BAD_REQUEST` if the broker group is unknown; `HA_NOT_AVAILABLE` if none of its
   * replicas responds
   */
  assess({ brokerGroup }: AssessOptions): Promise<RecoveryAssessment> {
    return assess(this.#calls, brokerGroup);
  }

  /**
   * Applies a recovery, and waits for the new leader. It can lose acknowledged messages, and cannot be
   * undone. If the cluster has a secret, only `raftmq raft recover` can make this call.
   * @returns the assessment afterward
   * @throws MqError `PRECONDITION_FAILED` if the plan is outdated, or no NameServer responds;
   * `UNAUTHORIZED` without the cluster secret; `REQUEST_TIMEOUT` if the leader does not start
   */
  recover(options: RecoverOptions): Promise<RecoveryAssessment> {
    return recover(this.#calls, options);
  }

  /**
   * Finds the log entries or archive files of which no replica has an intact copy. Changes nothing.
   * @throws MqError `PRECONDITION_FAILED` if a replica is down, if a repair may still succeed, or if the loss
   * cannot be accepted; `BAD_REQUEST` if the broker group is unknown
   */
  async findLoss({ brokerGroup }: FindLossOptions): Promise<Loss> {
    const addresses = leaderFirst(await this.#calls.brokerGroup(brokerGroup));
    return this.#loss(addresses, {
      brokerGroup,
      dryRun: true,
      entries: '',
      archiveFiles: [],
      copyTerm: 0,
    });
  }

  /**
   * Makes a broker group continue without lost log entries or archive files, or with an unproven
   * copy of the entries. This cannot be undone.
   * @throws MqError as `findLoss`, and `PRECONDITION_FAILED` if the damage has changed since
   */
  async acceptLoss({ brokerGroup, loss }: AcceptLossOptions): Promise<Loss> {
    const { writerId, entries, copyTerm } = loss;
    const archiveFiles = loss.archiveFiles.map(({ name }) => name);
    const { replicas } = await this.#calls.brokerGroup(brokerGroup);
    const writer = replicas.find(({ nodeId }) => nodeId === writerId);
    if (writer === undefined) {
      const message = `replica ${writerId} of ${brokerGroup} is not running: start it`;
      throw new MqError('PRECONDITION_FAILED', message);
    }
    return this.#loss([writer.grpcAddress], {
      brokerGroup,
      dryRun: false,
      entries,
      archiveFiles,
      copyTerm,
    });
  }

  /** Removes replicas from a running broker group. Returns and throws as `add`. */
  remove(options: ReplicaChangeOptions): Promise<readonly number[]> {
    return this.#change('remove', options);
  }

  /** Replaces replicas with new ones that have the same node IDs. Returns and throws as `add`. */
  replace(options: ReplicaChangeOptions): Promise<readonly number[]> {
    return this.#change('replace', options);
  }

  /**
   * Checks whether the broker group keeps its quorum if this replica stops now.
   * @returns null if the replica may stop; otherwise the reason
   * @throws MqError `BAD_REQUEST` if the replica is unknown or is a witness, or `HA_NOT_AVAILABLE` if
   * it does not respond
   */
  async checkStop({ brokerGroup, nodeId }: CheckStopOptions): Promise<string | null> {
    const { replicas } = await this.#calls.brokerGroup(brokerGroup);
    const name = `replica ${nodeId} of ${brokerGroup}`;
    const replica = replicas.find((one) => one.nodeId === nodeId);
    if (replica === undefined) {
      const addresses = replicas.map((one) => one.grpcAddress);
      const { witness } = await this.#calls.unary(addresses, 'GetRaftStatus', {
        withoutDigest: true,
      });
      if (witness?.id === nodeId)
        throw new MqError(
          'BAD_REQUEST',
          `member ${nodeId} of ${brokerGroup} is a witness, which this check does not cover: stop it only if /stopz on its metrics port (5556 by default) responds with 200`,
        );
      const known = replicas.map((one) => one.nodeId).join(', ');
      throw new MqError('BAD_REQUEST', `${name} is not running; known are ${known}`);
    }
    const { stopObstacle } = await this.#calls.unary(
      [replica.grpcAddress],
      'GetRaftStatus',
      { withoutDigest: true, checkStop: true },
      CHANGE_TIMEOUT_MS,
    );
    return stopObstacle === '' ? null : stopObstacle;
  }

  /**
   * Makes the replicas read and verify all their stored data now, and waits for the result. They
   * repair the damage that they find. A pass continues if the caller exits or the replica restarts,
   * and another call joins it. A replica that is down or has no scrub gets the state `failed`.
   * @throws MqError `BAD_REQUEST` if the broker group or replica is unknown, or the rate is too low;
   * `HA_NOT_AVAILABLE` if the given broker group is down; `UNAUTHORIZED` without the permissions to
   * read and update the cluster
   */
  scrub(options: ScrubOptions = {}): Promise<ScrubReport> {
    return scrub(this.#calls, options);
  }

  /**
   * Measures the CPU time and event loop pauses of every reachable replica for `durationMs`
   * milliseconds, at most 10,000. Meant for benchmarks: the replicas wake up every millisecond.
   */
  async measure({ durationMs }: { readonly durationMs: number }): Promise<readonly ReplicaUse[]> {
    const uses = (await this.#calls.brokerGroups({ bestEffort: true })).flatMap(({ replicas }) =>
      replicas.map(async ({ grpcAddress }) => {
        try {
          const { brokerGroup, ...use } = await this.#calls.unaryAt(
            grpcAddress,
            'MeasureProcess',
            { durationMs },
            durationMs + CHANGE_TIMEOUT_MS,
          );
          return [{ brokerGroup, ...use }];
        } catch (error) {
          if (isTransportFailure(error)) return [];
          throw callFailure(error);
        }
      }),
    );
    return (await Promise.all(uses)).flat();
  }

  /**
   * Streams the blocks of a snapshot of one replica's state, for a backup.
   * @throws MqError `HA_NOT_AVAILABLE` or `TOO_MANY_REQUESTS`
   */
  async *readSnapshot(options: ReadSnapshotOptions): AsyncGenerator<Buffer, void, void> {
    const { address, throughIndex } = options;
    try {
      const responses = this.#calls.streamAt(
        address,
        'CopyState',
        { throughIndex },
        READ_SNAPSHOT_TIMEOUT_MS,
      );
      for await (const { result, block } of responses) {
        checkResult(result);
        yield block;
      }
    } catch (error) {
      throw callFailure(error);
    }
  }

  /**
   * Reads the next few MiB of one replica's log, for a backup.
   * @returns whole entries in their on-disk format, or null if the log does not contain the entry
   * at `afterIndex` and `afterTerm`
   */
  async readLog(options: ReadLogOptions): Promise<Buffer | null> {
    const { address, afterIndex, afterTerm, throughIndex } = options;
    try {
      const { result, gone, entries } = await this.#calls.unaryAt(
        address,
        'CopyLog',
        { afterIndex, afterTerm, throughIndex },
        READ_LOG_TIMEOUT_MS,
      );
      checkResult(result);
      return gone || entries.length === 0 ? null : entries;
    } catch (error) {
      throw callFailure(error);
    }
  }

  /**
   * Reads the next few MiB of an archive file through one replica, for a backup.
   * @returns the bytes, which are empty at the end, or null if the file was replaced or deleted
   * @throws MqError `HA_NOT_AVAILABLE` if neither the replica nor S3 provides the file now
   */
  async readArchive(options: ReadArchiveOptions): Promise<Buffer | null> {
    const { address, name, part, offsetBytes } = options;
    try {
      const { result, gone, chunk } = await this.#calls.unaryAt(
        address,
        'CopyArchive',
        { name, isIndex: part === 'index', offsetBytes },
        READ_LOG_TIMEOUT_MS,
      );
      checkResult(result);
      return gone ? null : chunk;
    } catch (error) {
      throw callFailure(error);
    }
  }

  async #loss(addresses: readonly string[], request: AdminRequest<'AcceptLoss'>): Promise<Loss> {
    const response = await this.#calls.unary(addresses, 'AcceptLoss', request, LOSS_TIMEOUT_MS);
    const { result, ...loss } = response;
    checkResult(result);
    return loss;
  }

  async #change(kind: ChangeKind, options: ReplicaChangeOptions): Promise<readonly number[]> {
    const { brokerGroup, replicas } = options;
    if (brokerGroup === '' || replicas.length === 0)
      throw new MqError('BAD_REQUEST', 'a broker group and at least one replica are required');
    // Resolved once, because the only broker in `endpoints` may be the one that is removed.
    const addresses = leaderFirst(await this.#calls.brokerGroup(brokerGroup));
    let voters: readonly number[] = [];
    for (const replica of replicas)
      voters = await this.#changeOne(addresses, kind, replica, options);
    return voters;
  }

  async #changeOne(
    addresses: readonly string[],
    kind: ChangeKind,
    replica: string,
    options: ReplicaChangeOptions,
  ): Promise<readonly number[]> {
    const {
      brokerGroup,
      onProgress,
      timeoutMs = STALL_TIMEOUT_MS,
      allowMessageLoss = false,
    } = options;
    for (let progressAtMs = performance.now(); ; await sleep(POLL_MS)) {
      const progress = await this.#poll(addresses, { kind, replica, allowMessageLoss });
      onProgress?.(replica, progress);
      const { stage, voters } = progress;
      if (stage === 'done') return voters;
      if (stage === 'learning' || stage === 'installing') progressAtMs = performance.now();
      if (performance.now() - progressAtMs < timeoutMs) continue;
      throw new MqError(
        'REQUEST_TIMEOUT',
        stage === 'connecting'
          ? `the leader of ${brokerGroup} and ${replica} are still trying to connect. Either they cannot reach each other's Raft ports, or they differ in cluster, broker group, secret or TLS: see their logs. ` +
              'Repeat the command, with a corrected address if necessary, or undo it with "raftmq raft remove"'
          : `${brokerGroup} has no leader with a majority for this change, which may still take effect: check "raftmq raft status" and repeat the command`,
      );
    }
  }

  async #poll(
    addresses: readonly string[],
    request: AdminRequest<'ChangeReplicas'>,
  ): Promise<ReplicaProgress> {
    try {
      const { result, stage, entriesBehind, voters, warning, lackedArchive } =
        await this.#calls.unary(addresses, 'ChangeReplicas', request, CHANGE_TIMEOUT_MS);
      checkResult(result);
      return {
        stage: stage as ReplicaProgress['stage'],
        entriesBehind,
        voters,
        ...(lackedArchive && { lackedArchive }),
        ...(warning !== '' && { warning }),
      };
    } catch (error) {
      if (!isMqError(error) || !['HA_NOT_AVAILABLE', 'REQUEST_TIMEOUT'].includes(error.code))
        throw error;
      return { stage: 'waiting', entriesBehind: 0, voters: [] };
    }
  }
}
