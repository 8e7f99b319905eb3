import { InFlightMap } from '@raftmq/base';
import { windowUpdateFrame } from './frames/control-frames.js';
import { type GrpcStream } from './grpc-stream.js';
import { type ConnectionLimits } from './frames/limits.js';
import { type Outbox } from './outbox.js';
import {
  ConnectionError,
  DEFAULT_WINDOW_BYTES,
  type ErrorCodeName,
  WINDOW_BYTES_MAX,
} from './frames/protocol.js';
import { ReceiveWindow } from './receive-window.js';
import { PeerSettings } from './frames/settings.js';

/**
 * HTTP/2 flow control (RFC 9113, 5.2): how many bytes of DATA each side may send, per connection
 * and per stream. The base class of {@link Connection}; senders update its windows directly.
 */
export abstract class FlowControl {
  readonly streamWindowBytes: number;
  /** Bytes of DATA that the peer may send. */
  readonly receiveWindow: ReceiveWindow;
  /** Bytes of DATA that the peer takes now. */
  sendWindow: number = DEFAULT_WINDOW_BYTES;
  protected readonly streams = new InFlightMap<number, GrpcStream>();
  protected readonly peerSettings = new PeerSettings();
  protected abstract readonly outbox: Outbox;
  readonly #windowBytes: number;

  constructor({ streamWindowBytes, connectionWindowBytes }: ConnectionLimits) {
    this.streamWindowBytes = streamWindowBytes;
    this.#windowBytes = Math.max(connectionWindowBytes, DEFAULT_WINDOW_BYTES);
    this.receiveWindow = new ReceiveWindow(this.#windowBytes);
  }

  /** The peer knows our SETTINGS. */
  protected abstract readonly settingsAcknowledged: boolean;
  /** The stream may have something to write. */
  abstract ready(stream: GrpcStream): void;
  abstract streamError(streamId: number, code: ErrorCodeName): void;

  /** Tells the peer how large the window of the connection is, where that is not the default. */
  protected openWindow(): void {
    const growth = this.#windowBytes - DEFAULT_WINDOW_BYTES;
    if (growth > 0) this.windowUpdate(0, growth);
  }

  // ---- What the peer takes ---------------------------------------------------------------------------------------

  get peerStreamWindowBytes(): number {
    return this.peerSettings.streamWindowBytes;
  }

  get peerFrameBytesMax(): number {
    return this.peerSettings.frameBytesMax;
  }

  windowGrown(growth: number): void {
    this.sendWindow += growth;
    if (this.sendWindow > WINDOW_BYTES_MAX) throw windowTooLarge();
    this.outbox.windowOpened();
  }

  streamWindowGrown(stream: GrpcStream, growth: number): void {
    if (growth === 0) {
      this.streamError(stream.id, 'PROTOCOL_ERROR');
    } else if (stream.sendWindow + growth > WINDOW_BYTES_MAX) {
      this.streamError(stream.id, 'FLOW_CONTROL_ERROR');
    } else {
      stream.sendWindow += growth;
      this.outbox.ready(stream);
    }
  }

  /** Applies a change of the peer's initial window to all streams. A window may become negative. */
  protected allStreamWindowsGrown(growth: number): void {
    if (growth === 0) return;
    for (const stream of this.streams.values()) {
      stream.sendWindow += growth;
      if (stream.sendWindow > WINDOW_BYTES_MAX) throw windowTooLarge();
      if (growth > 0) this.ready(stream);
    }
  }

  // ---- What we take ----------------------------------------------------------------------------------------------

  /** The window of a new stream. The peer uses the default until it has received our SETTINGS. */
  newReceiveWindow(): ReceiveWindow {
    const { streamWindowBytes } = this;
    const firstBytes = this.settingsAcknowledged
      ? streamWindowBytes
      : Math.max(streamWindowBytes, DEFAULT_WINDOW_BYTES);
    return new ReceiveWindow(streamWindowBytes, firstBytes);
  }

  consumed(sizeBytes: number): void {
    const returnedBytes = this.receiveWindow.consumed(sizeBytes);
    if (returnedBytes > 0) this.windowUpdate(0, returnedBytes);
  }

  windowUpdate(streamId: number, incrementBytes: number): void {
    this.outbox.control(windowUpdateFrame(streamId, incrementBytes));
  }
}

function windowTooLarge(): ConnectionError {
  return new ConnectionError('FLOW_CONTROL_ERROR', 'a window of more than 2 GiB');
}
