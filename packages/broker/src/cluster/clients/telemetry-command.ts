import { errorText, MqError } from '@raftmq/base';
import {
  type Resource,
  type ResourceMessage,
  type SettingsMessage,
  checkTelemetryLists,
} from '@raftmq/protocol';
import { loadMessage, type MessageCodec } from '@raftmq/rpc';

/**
 * `apache.rocketmq.v2.TelemetryCommand`, decoded. `command` names the member of the oneof that is
 * present.
 */
export interface TelemetryCommand {
  readonly status?: { readonly code: number; readonly message: string } | null;
  readonly command?: string;
  readonly settings?:
    (SettingsMessage & { readonly clientProperties?: Readonly<Record<string, string>> }) | null;
  readonly threadStackTrace?: {
    readonly nonce: string;
    readonly threadStackTrace?: string | null;
  } | null;
  readonly verifyMessageResult?: { readonly nonce: string } | null;
  readonly verifyMessageCommand?: { readonly nonce: string } | null;
  readonly notifyUnsubscribeLiteCommand?: { readonly liteTopic: string } | null;
  readonly printThreadStackTraceCommand?: { readonly nonce: string } | null;
}

/** Large commands, which the authorizer and the handler both read. */
const decoded = new WeakMap<Buffer, TelemetryCommand>();
let codec: MessageCodec<TelemetryCommand> | null = null;

/** The codec of Telemetry's messages, loaded at first use. */
export function telemetryCommandCodec(): MessageCodec<TelemetryCommand> {
  codec ??= loadMessage<TelemetryCommand>('apache.rocketmq.v2.TelemetryCommand');
  return codec;
}

/** A smaller command cannot have too many entries, and is handled in one turn. */
export const SMALL_COMMAND_BYTES_MAX = 8 * 1024;

/** @throws MqError BAD_REQUEST; PAYLOAD_TOO_LARGE if a list is too long */
export function decodeTelemetryCommand(bytes: Buffer): TelemetryCommand {
  if (bytes.length <= SMALL_COMMAND_BYTES_MAX) return decode(bytes);
  if (!decoded.has(bytes)) {
    checkTelemetryLists(bytes);
    decoded.set(bytes, decode(bytes));
  }
  return decoded.get(bytes)!;
}

function decode(bytes: Buffer): TelemetryCommand {
  try {
    return telemetryCommandCodec().decode(bytes);
  } catch (error) {
    throw new MqError('BAD_REQUEST', `not a TelemetryCommand: ${errorText(error)}`, {
      cause: error,
    });
  }
}

/** A topic or a group of Settings; one that is missing has no name. */
export function resourceOf(message: ResourceMessage | null | undefined): Resource {
  return { namespace: message?.resourceNamespace ?? '', name: message?.name ?? '' };
}
