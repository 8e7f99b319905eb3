import { CLIENT_PERMISSION, type GrpcApi, shareUserOf } from '@raftmq/auth';
import {
  isMqError,
  MqError,
  type CancelTimer,
  type ShareUser,
  atOnce,
  Slicer,
  type Steps,
} from '@raftmq/base';
import {
  ALL_MESSAGES,
  clientType,
  grpcSdk,
  mergeSettings,
  OK_STATUS,
  parseMessageFilter,
  statusOf,
  type ClientLanguage,
  type SettingsMessage,
  type Status,
  type SubscriptionEntryMessage,
} from '@raftmq/protocol';
import { RpcError, type RawMethod, type RpcStream } from '@raftmq/rpc';
import { apiCall, requireClientId, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { methodPath } from './pipeline.js';
import { TelemetryRelay } from './relay.js';
import { usesAnyBroker } from './route-entries.js';
import {
  groupBehavior,
  groupOf,
  reportFailure,
  topicOf,
  type ApiServices,
} from '../common/services.js';
import { countCall } from '../common/api-probe.js';
import {
  type ClientDescription,
  type GrpcClients,
  type ClientStream,
} from '../../cluster/clients/grpc-clients.js';
import {
  decodeTelemetryCommand,
  resourceOf,
  telemetryCommandCodec,
  type TelemetryCommand,
  SMALL_COMMAND_BYTES_MAX,
} from '../../cluster/clients/telemetry-command.js';
import { clientBodyBytesMax } from '../common/send-admission.js';

/**
 * The Node.js SDK opens the stream after its first route arrives but listens for Settings only
 * after the last. A response in between is lost, and startup hangs until the re-sync five minutes
 * later. So it gets its Settings again at these times after the first response, and with each
 * heartbeat. Other SDKs must not: the C++ SDK appends the backoff steps of every Settings that it
 * reads.
 */
const NODE_REPEAT_AFTER_MS: readonly number[] = [200, 500, 2_000, 5_000];
const PUSH_CONSUMERS: readonly unknown[] = [
  clientType.PUSH_CONSUMER,
  clientType.LITE_PUSH_CONSUMER,
];
const MINUTE_MS = 60_000;
/** A client that leaves more than this unread gets no further commands. */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024;
/** The memory of a stream without Settings, and of the objects for one element of a list in them. */
const STREAM_BYTES = 6 * 1024;
const ELEMENT_BYTES = 256;
/** The memory of a declared topic or filter, in addition to its text. */
const NAME_BYTES = 64;

const clientProperties = {
  countMax: 32,
  keyPattern: /^[a-zA-Z][a-zA-Z0-9_.-]{0,63}$/,
  valueLengthMax: 256,
  totalLengthMax: 4_096,
  reservedPrefix: 'rocketmq.',
} as const;

/** Telemetry: a stream per client and broker for settings and for commands to the client. */
export function telemetry(services: ApiServices): RawMethod {
  const probe = services.probe.method('Telemetry');
  return {
    kind: 'bidi',
    path: methodPath('Telemetry'),
    handler: (stream, context) => {
      const { clock } = services;
      const call = apiCall(context, clock, Number.MAX_SAFE_INTEGER - clock.wallMs());
      // One SDK waits for the headers before it sends anything.
      context.sendInitialMetadata();
      const session = new TelemetrySession(services, call, stream);
      const startedMs = clock.monotonicMs();
      stream.listen({
        message: (bytes) => session.received(bytes),
        ended: () => session.inOrder(() => stream.end()),
        closed: () => {
          session.closed();
          countCall(probe, session.code, clock.monotonicMs() - startedMs);
        },
      });
      session.open();
    },
  };
}

/**
 * Lets a client report that its user lacks a permission for its Settings. The Node.js and Python
 * SDKs report the Status that follows, and the Go and Java SDKs do not.
 *
 * These two get Settings, and learn the reason from their first send or receive. They are the
 * group's real Settings, which the client keeps using if the permission is granted later. A Java
 * push consumer has no call that could report the reason, so its start still fails.
 */
export function settingsRefused(services: ApiServices): NonNullable<GrpcApi['messageRefused']> {
  return (error, { bytes, context }, stream) => {
    if (error.code !== 'UNAUTHORIZED') return;
    const call = apiCall(context, services.clock, services.settings.maxRequestTimeoutMs);
    if (!grpcSdk.hidesRefusedSettings(call)) return;
    try {
      const { settings } = decodeTelemetryCommand(bytes);
      if (!settings) return;
      if (grpcSdk.hidesPushConsumerErrors(call) && PUSH_CONSUMERS.includes(settings.clientType))
        return;
      const command = { status: OK_STATUS, settings: settingsFor(services, call, settings) };
      stream.write(telemetryCommandCodec().encode(command));
    } catch (invalid) {
      // Invalid Settings get only the refusal.
      if (!isMqError(invalid)) throw invalid;
    }
  };
}

/** Sends a Node.js client its Settings again; for everyone else it does nothing. */
export function repeatSettings(services: ApiServices, clientId: string): void {
  const stream = services.registry.grpc.streamOf(clientId);
  if (stream instanceof TelemetrySession) stream.repeat();
}

/** Pushes the current Settings to the connected members of these consumer groups. */
export function pushGroupSettings(registry: GrpcClients, groups: readonly string[]): void {
  for (const stream of registry.streamsOfGroups(new Set(groups))) {
    if (stream instanceof TelemetrySession) stream.groupChanged();
  }
}

/** Ends all Telemetry streams at shutdown, so that clients reconnect to another replica. */
export function endTelemetry(registry: GrpcClients): void {
  for (const stream of registry.openStreams()) stream.displace();
}

type Described = ClientDescription & { readonly filters: ReadonlyMap<string, string> | null };

/** One open stream. */
class TelemetrySession implements ClientStream {
  /** Status code that the stream ended with, for the counters. */
  code = 20000;
  readonly #services: ApiServices;
  readonly #call: ApiCall;
  readonly #stream: RpcStream<Buffer, Buffer>;
  readonly #user: ShareUser;
  #attached = false;
  #attachesLater = false;
  #reply: Buffer | null = null;
  /** The last response, which repeats what is needed of the client's Settings; null before the first. */
  #sentSettings: SettingsMessage | null = null;
  /** What the stream is charged in `GrpcClients.memory`. */
  #chargedBytes = 0;
  /** The memory of the Settings that wait for their response, and of those that got the last one. */
  #waitingBytes = 0;
  #keptBytes = 0;
  /** Resolves when the delayed responses to Settings are written; null if there are none. */
  #pending: Promise<void> | null = null;
  #cancelRepeats: CancelTimer[] = [];
  #windowStartedMs = 0;
  #settingsInWindow = 0;
  /** The number of Settings that wait for their registration. */
  #unregistered = 0;
  #relay: TelemetryRelay | null = null;

  constructor(services: ApiServices, call: ApiCall, stream: RpcStream<Buffer, Buffer>) {
    this.#services = services;
    this.#call = call;
    this.#stream = stream;
    this.#user = shareUserOf(call.caller);
  }

  get language(): ClientLanguage {
    return this.#call.language;
  }

  get origin(): ApiCall {
    return this.#call;
  }

  open(): void {
    try {
      this.#charge();
    } catch (error) {
      return this.#refuse(error);
    }
    // A user who may have no client first gets the refusal of its Settings, which names a resource.
    this.#attachesLater = !this.#call.caller.may(CLIENT_PERMISSION);
    if (!this.#attachesLater) this.#attach();
  }

  #attach(): void {
    this.#attachesLater = false;
    try {
      requireClientId(this.#call);
      const { clientId, caller } = this.#call;
      this.#services.registry.owners.claim(clientId, caller);
      this.#services.registry.grpc.attach(clientId, this, this.#user);
      this.#attached = true;
    } catch (error) {
      this.#refuse(error);
    }
  }

  /** Same as for an unauthorized client: sends the status, then ends the stream. */
  #refuse(error: unknown): void {
    const status = statusOf(error, this.#call.language);
    this.code = status.code;
    this.#services.probe.counts.telemetryRefused++;
    this.#write({ status });
    this.#stream.end();
  }

  /**
   * Brings the charge up to date. New Settings replace the old ones, so a client at its share can
   * repeat them.
   * @throws MqError TOO_MANY_REQUESTS
   */
  #charge(): void {
    const sizeBytes = STREAM_BYTES + Math.max(this.#waitingBytes, this.#keptBytes);
    this.#services.registry.grpc.memory.take(this.#user, sizeBytes - this.#chargedBytes);
    this.#chargedBytes = sizeBytes;
  }

  received(bytes: Buffer): void {
    if (this.#attachesLater) this.#attach();
    if (!this.#attached) return;
    try {
      this.#handle(bytes);
    } catch (error) {
      this.#fail(error);
    }
  }

  /** Writes to the stream after the delayed responses, and after `wait`. */
  inOrder(write: () => void, wait: Promise<unknown> | null = null): void {
    if (this.#pending === null && wait === null) return write();
    const pending = Promise.all([this.#pending, wait])
      .then(() => {
        if (this.#pending === pending) this.#pending = null;
        if (this.#attached && !this.#stream.closed) write();
      })
      .catch((error: unknown) => this.#fail(error));
    this.#pending = pending;
  }

  /** Sends the last Settings again, to a client of the language that needs it. */
  repeat(): void {
    if (this.#reply !== null && grpcSdk.missesEarlySettings(this.#call) && !this.#stream.closed)
      this.#stream.write(this.#reply);
  }

  /** Pushes the Settings if the group's configuration changed them. */
  groupChanged(): void {
    const { probe } = this.#services;
    if (this.#sentSettings === null || !this.#attached || this.#stream.closed) return;
    if (this.#stream.pendingBytes > UNREAD_BYTES_MAX) return;
    const before = this.#sentSettings;
    const now = settingsFor(this.#services, this.#call, before);
    const command = telemetryCommandCodec().encode({ status: OK_STATUS, settings: now });
    if (this.#reply?.equals(command) === true) return;
    if (grpcSdk.appendsBackoffSteps(this.#call) && !differsBeyondWaits(before, now)) return;
    probe.counts.settingsPushed++;
    this.#sentSettings = now;
    this.#reply = command;
    this.#stream.write(command);
  }

  send(command: Buffer): boolean {
    if (!this.#attached || this.#stream.closed) return false;
    if (this.#stream.pendingBytes > UNREAD_BYTES_MAX) return false;
    this.#stream.write(command);
    return true;
  }

  displace(): void {
    this.#attached = false;
    this.#stream.end();
  }

  closed(): void {
    for (const cancel of this.#cancelRepeats) cancel();
    this.#cancelRepeats = [];
    this.#relay?.close();
    this.#services.registry.grpc.memory.add(this.#user, -this.#chargedBytes);
    this.#chargedBytes = 0;
    this.#services.clientCommands.failed(this.#call.clientId, this);
    this.#services.registry.grpc.detach(this.#call.clientId, this);
    this.#attached = false;
  }

  #handle(bytes: Buffer): void {
    const { settings: limits, probe, clientCommands } = this.#services;
    if (bytes.length > limits.maxSettingsBytes) {
      const error = new MqError(
        'PAYLOAD_TOO_LARGE',
        `a command on the Telemetry stream has ${bytes.length} bytes; at most ${limits.maxSettingsBytes} are allowed (setting maxSettingsBytes)`,
      );
      // An oversized response to our own command fails that command, not the stream.
      if (clientCommands.failed(this.#call.clientId, this, error)) return;
      throw error;
    }
    const command = decodeTelemetryCommand(bytes);
    const { settings } = command;
    if (command.command !== 'settings' || settings === null || settings === undefined) {
      // Ignores unsolicited or late responses, and commands of newer SDKs.
      if (!clientCommands.responded(this.#call.clientId, command)) probe.counts.telemetryIgnored++;
      return;
    }
    this.#countSettings();
    const sizeBytes = this.#bytesOf(settings, bytes.length);
    this.#waitingBytes += sizeBytes;
    this.#charge();
    const registered =
      bytes.length > SMALL_COMMAND_BYTES_MAX || this.#unregistered > 0
        ? this.#registerInSlices(settings)
        : this.#register(atOnce(describe(settings, this.#call)));
    this.inOrder(() => {
      this.#waitingBytes -= sizeBytes;
      this.#keptBytes = sizeBytes;
      this.#charge();
      this.#respond(settings);
      this.#relaySettings(bytes);
    }, registered);
  }

  /** Estimates the memory of Settings: their texts, objects and response, and the relayed streams. */
  #bytesOf(
    { publishing, subscription, accessPoint }: SettingsMessage,
    encodedBytes: number,
  ): number {
    const { addresses }: { addresses?: readonly unknown[] } = accessPoint ?? {};
    const lists = [publishing?.topics, subscription?.subscriptions, addresses];
    const elements = lists.reduce((total, list) => total + (list?.length ?? 0), 0);
    const services = this.#services;
    const relays = usesAnyBroker(services, this.#call)
      ? services.messaging.metadata.otherMembers().length
      : 0;
    return 3 * encodedBytes + elements * ELEMENT_BYTES + relays * (STREAM_BYTES + encodedBytes);
  }

  #relaySettings(settings: Buffer): void {
    const services = this.#services;
    if (!usesAnyBroker(services, this.#call)) return;
    this.#relay ??= new TelemetryRelay(services, this.#call, (command) => void this.send(command));
    const topics = services.registry.grpc.describe(this.#call.clientId)?.topics ?? [];
    this.#relay.declare(Buffer.from(settings), topics);
  }

  /** Large Settings, and those that follow them, are registered in the order of their arrival. */
  async #registerInSlices(settings: SettingsMessage): Promise<void> {
    const slicer = new Slicer(this.#services.clock, 'clients');
    this.#unregistered++;
    await this.#pending;
    await slicer.pause();
    const described = this.#attached ? await slicer.run(describe(settings, this.#call)) : null;
    await slicer.pause();
    this.#unregistered--;
    if (described === null || !this.#attached) return;
    await this.#register(described);
    await slicer.pause();
  }

  /** @returns what the response must wait for, or null */
  #register({ filters, ...description }: Described): Promise<unknown> | null {
    const { registry, subscriptions, filterReports } = this.#services;
    const { clientId } = this.#call;
    const user = this.#user;
    const names = [...description.topics, ...(filters?.values() ?? [])];
    const sizeBytes = names.reduce((total, name) => total + NAME_BYTES + name.length, 0);
    registry.grpc.declare(clientId, description, sizeBytes, user);
    const { group } = description;
    if (filters === null || group === null || filters.size === 0) return null;
    subscriptions.declared(clientId, group, filters, 'client', user);
    return filterReports.report(clientId, group, 'settings', user);
  }

  #respond(settings: SettingsMessage): void {
    this.#sentSettings = settingsFor(this.#services, this.#call, settings);
    const first = this.#reply === null;
    this.#reply = this.#write({ status: OK_STATUS, settings: this.#sentSettings });
    if (first && grpcSdk.missesEarlySettings(this.#call)) this.#scheduleRepeats();
  }

  #countSettings(): void {
    const nowMs = this.#services.clock.monotonicMs();
    if (nowMs - this.#windowStartedMs > MINUTE_MS) {
      this.#windowStartedMs = nowMs;
      this.#settingsInWindow = 0;
    }
    const max = this.#services.settings.maxSettingsPerMinute;
    if (++this.#settingsInWindow > max) {
      throw new MqError('TOO_MANY_REQUESTS', `more than ${max} Settings in a minute on one stream`);
    }
  }

  #scheduleRepeats(): void {
    this.#cancelRepeats = NODE_REPEAT_AFTER_MS.map((afterMs) =>
      this.#services.clock.setTimer(afterMs, () => this.repeat()),
    );
  }

  #write(command: object): Buffer {
    const bytes = telemetryCommandCodec().encode(command);
    this.#stream.write(bytes);
    return bytes;
  }

  /**
   * A command that cannot be carried out ends the stream, with the code family in the gRPC status.
   */
  #fail(error: unknown): void {
    const status: Status = statusOf(error, this.#call.language);
    this.code = status.code;
    this.#services.probe.counts.telemetryRefused++;
    reportFailure(this.#services, 'Telemetry', error);
    this.#attached = false;
    this.#services.registry.grpc.detach(this.#call.clientId, this);
    const client = status.code >= 40000 && status.code < 50000;
    this.#stream.fail(
      new RpcError(
        client ? 'INVALID_ARGUMENT' : 'INTERNAL',
        `process client telemetryCommand failed. ${status.message}`,
      ),
    );
  }
}

/** The response to a client's Settings. */
function settingsFor(
  services: ApiServices,
  call: ApiCall,
  settings: SettingsMessage,
): SettingsMessage {
  const group = settings.subscription?.group;
  const behavior = group ? groupBehavior(services, groupOf(resourceOf(group), call)) : null;
  const { maxLiteSubscriptions } = services.settings;
  const { language, clientVersion } = call;
  return mergeSettings(settings, {
    language,
    clientVersion,
    maxLiteSubscriptions,
    maxBodySizeBytes: clientBodyBytesMax(services),
    group: behavior,
  });
}

function differsBeyondWaits(before: SettingsMessage | null, now: SettingsMessage): boolean {
  return (
    before?.subscription?.fifo !== now.subscription?.fifo ||
    before?.backoffPolicy?.maxAttempts !== now.backoffPolicy?.maxAttempts
  );
}

/**
 * Validates Settings and extracts what the registry stores.
 * @throws MqError for the first invalid field
 */
function* describe(
  settings: NonNullable<TelemetryCommand['settings']>,
  call: ApiCall,
): Steps<Described> {
  checkClientProperties(settings.clientProperties ?? {});
  const type = settings.clientType ?? 0;
  if (settings.publishing) {
    return {
      clientType: type,
      group: null,
      topics: settings.publishing.topics.map((topic) => topicOf(resourceOf(topic), call)),
      filters: null,
    };
  }
  if (settings.subscription) {
    const { group, subscriptions } = settings.subscription;
    const topics = new Set<string>();
    const filters = new Map<string, string>();
    for (const { topic, expression } of subscriptions) {
      const name = topicOf(resourceOf(topic), call);
      topics.add(name);
      const key = filterKey(expression, call);
      if (key !== null) filters.set(name, key);
      yield;
    }
    const groupName = groupOf(resourceOf(group), call);
    return { clientType: type, group: groupName, topics: [...topics], filters };
  }
  throw new MqError('BAD_REQUEST', 'Settings must hold either a publishing or a subscription part');
}

/**
 * The key of a declared filter; null if it is invalid. The client then gets the error from its
 * first receive, which every SDK reports to the application. An error here would hang the startup
 * of the Node.js, Go, Python and C++ SDKs; only the Java SDK fails with the text.
 * @throws MqError ILLEGAL_FILTER_EXPRESSION for a Java client
 */
function filterKey(
  expression: SubscriptionEntryMessage['expression'],
  call: ApiCall,
): string | null {
  if (expression === null) return ALL_MESSAGES.key;
  try {
    return parseMessageFilter(expression.type, expression.expression).key;
  } catch (error) {
    if (grpcSdk.reportsInvalidSettings(call) || !isMqError(error)) throw error;
    return null;
  }
}

function checkClientProperties(properties: Readonly<Record<string, string>>): void {
  const entries = Object.entries(properties);
  let total = 0;
  for (const [key, value] of entries) {
    total += key.length + value.length;
    if (!clientProperties.keyPattern.test(key) || key.startsWith(clientProperties.reservedPrefix)) {
      throw new MqError(
        'BAD_REQUEST',
        `the client property ${JSON.stringify(key.slice(0, 64))} is not allowed`,
      );
    }
    if (value.length > clientProperties.valueLengthMax) {
      throw new MqError(
        'BAD_REQUEST',
        `the client property ${key} has ${value.length} characters; at most ${clientProperties.valueLengthMax} are allowed`,
      );
    }
  }
  if (entries.length > clientProperties.countMax || total > clientProperties.totalLengthMax) {
    throw new MqError(
      'BAD_REQUEST',
      `too many or too long client properties; at most ${clientProperties.countMax} with ${clientProperties.totalLengthMax} characters in all`,
    );
  }
}
