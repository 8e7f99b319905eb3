/*
 * A client whose routes name every broker for every broker group is connected to only one broker (ADR
 * 0098). That broker relays the client's Telemetry stream, heartbeats and termination, so that the
 * other broker groups renew its leases, send it transaction checks, and notice when it is gone.
 */

import { callBytesOf, shareUserOf, whileHeld } from '@raftmq/auth';
import { errorText, PeriodicTask } from '@raftmq/base';
import { RpcError, type RpcStream } from '@raftmq/rpc';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { forwardedHeaders } from '../../cluster/forwarding/forwarder.js';
import { telemetryCommandCodec } from '../../cluster/clients/telemetry-command.js';
import { type ApiServices } from '../common/services.js';
import { usesAnyBroker } from './route-entries.js';

/** How often a relay looks for broker groups to which it has no stream. */
const OPEN_INTERVAL_MS = 2_000;
/** A stream with more unsent bytes is opened again, and then carries only the latest Settings. */
const UNSENT_BYTES_MAX = 4 * 1024;

/** Charges a request to its user while `forward` passes it on, which can outlast the response. */
export function whileRelayed<T>(
  { calls }: ApiServices,
  call: ApiCall,
  request: Buffer,
  forward: () => Promise<T>,
): Promise<T> {
  return whileHeld(calls, shareUserOf(call.caller), callBytesOf(request.length), forward);
}

/** Forwards a heartbeat or a termination to the other broker groups, if the client needs that. Never rejects. */
export async function relayCall(
  services: ApiServices,
  call: ApiCall,
  request: Buffer,
): Promise<void> {
  if (!usesAnyBroker(services, call)) return;
  const { directory, forwarder, liveness, logger } = services;
  const relayTo = async (group: string): Promise<void> => {
    const isDown = (): boolean => liveness.isDown(group);
    try {
      await forwarder.unary(call, request, group, async () => request, isDown);
    } catch (error) {
      // The next heartbeat follows soon, and a client without heartbeats expires.
      logger.debug({ group, error: errorText(error) }, 'call did not reach a broker group');
    }
  };
  await whileRelayed(services, call, request, () =>
    Promise.all(directory.routedGroups().map(relayTo)),
  );
}

/** Keeps a Telemetry stream for one client open at each other broker group that has one of its topics. */
export class TelemetryRelay {
  readonly #services: ApiServices;
  readonly #call: ApiCall;
  readonly #toClient: (command: Buffer) => void;
  readonly #streams = new Map<string, RpcStream<Buffer, Buffer>>();
  readonly #task: PeriodicTask;
  #settings: Buffer = Buffer.alloc(0);
  #topics: readonly string[] = [];

  constructor(services: ApiServices, call: ApiCall, toClient: (command: Buffer) => void) {
    this.#services = services;
    this.#call = call;
    this.#toClient = toClient;
    this.#task = new PeriodicTask({
      clock: services.clock,
      intervalMs: OPEN_INTERVAL_MS,
      run: () => this.#openMissing(),
    });
  }

  /**
   * @param settings the client's latest Settings, as an encoded command
   * @param topics the full names of the topics in them
   */
  declare(settings: Buffer, topics: readonly string[]): void {
    this.#settings = settings;
    this.#topics = topics;
    for (const stream of this.#streams.values())
      if (stream.pendingBytes <= UNSENT_BYTES_MAX) stream.write(Buffer.from(settings));
      else stream.fail(new RpcError('CANCELLED', 'newer Settings replace those that are unsent'));
    this.#task.start(0);
  }

  close(): void {
    this.#task.stop();
    for (const stream of this.#streams.values()) stream.end();
  }

  async #openMissing(): Promise<void> {
    const { directory, ownGroup } = this.#services;
    for (const topic of this.#topics)
      for (const { group } of await directory.groupsOf(topic))
        if (this.#task.isStarted && group !== ownGroup && !this.#streams.has(group))
          this.#open(group);
  }

  #open(group: string): void {
    const { directory, channel, clock } = this.#services;
    const address = directory.leaderAddress(group);
    if (address === null) return;
    const headers = forwardedHeaders(this.#call, group, clock.monotonicMs());
    const stream = channel(address).bidi(this.#call.context.path, { deadlineMs: null, headers });
    this.#streams.set(group, stream);
    stream.listen({
      message: (bytes) => {
        // The client has its Settings, or their refusal, from this broker.
        const { command = 'settings' } = telemetryCommandCodec().decode(bytes);
        if (command !== 'settings') this.#toClient(Buffer.from(bytes));
      },
      ended: () => stream.end(),
      closed: () => this.#streams.delete(group),
    });
    stream.write(Buffer.from(this.#settings));
  }
}
