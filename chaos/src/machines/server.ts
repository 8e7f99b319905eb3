import { type HistoryWriter } from '../history/files.js';
import { type Network } from './network.js';

/** A broker or a NameServer. */
export interface Server {
  readonly name: string;
  /** Whether the server has reported corrupt files. */
  readonly detectedCorruption?: boolean;
  /** Does nothing if the server is running. Does not wait until it is ready. */
  start(): Promise<void>;
  /** Like kill -9. */
  kill(): Promise<void>;
  /** Requests a clean shutdown, and waits for the exit. */
  stop(): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
}

/** The resources that a test run provides to its cluster. */
export interface Environment {
  readonly machinesDirectory: string;
  readonly logDirectory: string;
  readonly history: HistoryWriter;
  readonly network: Network;
  /** The path of the library built from shim.c; null if it cannot be built here. */
  readonly shim: string | null;
  /** Whether the shim must journal writes. */
  readonly injectsPowerLoss: boolean;
  readonly timeoutMs: number;
}
