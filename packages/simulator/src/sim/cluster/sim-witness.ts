import { crc32, errorText, readInt64, silentLogger, type Prng } from '@raftmq/base';
import { FailoverCheck, witnessReports } from '@raftmq/broker/internal';
import { FileWitnessStore, PeerRegistry, WitnessDriver, type NodeId } from '@raftmq/raft';
import { SimClock } from '../clock.js';
import { type Scenario } from './scenario.js';
import { SimDisk, type DiskError } from '../disk.js';
import { type SimProcess } from '../event-heap.js';
import { type SimNetwork, type SimTransport } from '../network.js';
import { type World } from '../world.js';

const DIRECTORY = '/witness';
const CHECKSUM_AT = 56;

/** What a restart after a power loss would find; see `docs/internals/formats/witness.md`. */
export interface DurableRecord {
  readonly term: number;
  readonly votedFor: NodeId;
  readonly markTerm: number;
  readonly markIndex: number;
  /** -1 if the mark has an index. */
  readonly soleId: NodeId;
}

/** The machine of one witness: a disk, and at most one process that runs the production code. */
export class SimWitness {
  readonly id: NodeId;
  readonly disk: SimDisk;
  /** The number of disk operations so far. */
  diskOperations = 0;
  readonly #world: World;
  readonly #network: SimNetwork;
  readonly #scenario: Scenario;
  readonly #random: Prng;
  #simProcess: SimProcess | null = null;
  #driver: WitnessDriver | null = null;
  #registry: PeerRegistry | null = null;
  #diskErrorPlanned = false;

  constructor(id: NodeId, world: World, network: SimNetwork, scenario: Scenario, random: Prng) {
    this.id = id;
    this.#world = world;
    this.#network = network;
    this.#scenario = scenario;
    this.#random = random;
    this.disk = new SimDisk(world, random.fork('disk'), scenario.disk);
    this.disk.onStart = () => this.diskOperations++;
  }

  get driver(): WitnessDriver | null {
    return this.#driver;
  }

  /** False from the replacement of its disk until a leader admits it. */
  get mayVote(): boolean {
    return this.#registry?.participates ?? false;
  }

  /** Reads the disk without the code under test. */
  get durable(): DurableRecord {
    const slots = ['witness-a', 'witness-b']
      .flatMap((name) => this.disk.durableBytes(`${DIRECTORY}/${name}`) ?? [])
      .filter((bytes) => bytes.length === CHECKSUM_AT + 4)
      .filter((bytes) => bytes.readUInt32BE(CHECKSUM_AT) === crc32(bytes.subarray(0, CHECKSUM_AT)))
      .sort((a, b) => readInt64(b, 8) - readInt64(a, 8));
    const [bytes] = slots;
    if (bytes === undefined)
      return { term: 0, votedFor: -1, markTerm: 0, markIndex: 0, soleId: -1 };
    return {
      term: readInt64(bytes, 16),
      votedFor: bytes.readInt32BE(24),
      markTerm: readInt64(bytes, 28),
      markIndex: readInt64(bytes, 44),
      soleId: bytes.readInt32BE(52),
    };
  }

  /** Starts a process, unless one is running. */
  boot(): void {
    if (this.#simProcess !== null) return;
    const simProcess: SimProcess = { node: this.id, alive: true, pausedUntilMs: 0 };
    this.#simProcess = simProcess;
    this.#world.note(this.id, 'witness boots');
    this.#start(simProcess).catch((error: unknown) => this.#failed(simProcess, error));
  }

  kill(): void {
    this.#die('kill', true);
  }

  powerLoss(): void {
    this.#die('power loss', false);
    this.disk.powerLoss();
  }

  /** SIGSTOP for a while; 0 continues the process. */
  pause(lengthMs: number): void {
    if (this.#simProcess !== null) this.#simProcess.pausedUntilMs = this.#world.nowMs + lengthMs;
  }

  /** The next operation of the kind fails, and the process exits. */
  planDiskError(error: DiskError): void {
    if (this.#simProcess === null) return;
    this.#diskErrorPlanned = true;
    this.disk.failNext(error);
  }

  replaceDisk(): void {
    this.kill();
    this.#world.note(this.id, 'witness loses its disk');
    this.#registry = null;
    this.disk.directory.removeUnder(DIRECTORY);
    this.disk.directory.syncAll();
  }

  async #start(simProcess: SimProcess): Promise<void> {
    const onFatal = (error: unknown): void => this.#failed(simProcess, error);
    const logger = silentLogger;
    const place = { disk: this.disk.attach(simProcess), directory: DIRECTORY, logger };
    const store = new FileWitnessStore({ ...place, mustExist: false });
    const record = await store.load();
    const registry = await PeerRegistry.open({
      ...place,
      mustExist: false,
      peers: [],
      joins: true,
      incarnation: () => 'same',
      session: 'same',
      onFailure: onFatal,
    });
    this.#registry = registry;
    const transport: SimTransport = this.#network.transport(simProcess, async () =>
      JSON.stringify(reports.own()),
    );
    const clock = new SimClock(this.#world, simProcess, { rate: 1, wallOffsetMs: 0 }, 0);
    this.#driver = new WitnessDriver({
      id: this.id,
      config: this.#scenario.core,
      record,
      store,
      replicaState: registry,
      transport,
      clock,
      random: this.#random.fork(`start ${this.#world.nowMs}`),
      logger,
      onFatal,
    });
    const reports = witnessReports(this.id, this.#driver, { transport, clock });
    await this.#driver.start();
    if (this.#scenario.checksFailover === true)
      new FailoverCheck({
        reports,
        driver: this.#driver,
        lagEntriesMax: Infinity,
        clock,
      }).task.start();
  }

  #failed({ alive }: SimProcess, error: unknown): void {
    if (alive && this.#diskErrorPlanned)
      this.#world.schedule(0, null, 'disk error', () => this.kill());
    else if (alive) this.#world.report('no-crash', `witness n${this.id}: ${errorText(error)}`);
  }

  #die(reason: string, noticed: boolean): void {
    if (this.#simProcess === null) return;
    this.#world.note(this.id, `witness: ${reason}`);
    this.#diskErrorPlanned = false;
    this.#simProcess.alive = false;
    this.#simProcess = null;
    this.#driver = null;
    this.#network.nodeDown(this.id, noticed);
    this.disk.processDied();
  }
}
