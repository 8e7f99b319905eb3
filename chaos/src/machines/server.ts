import { type HistoryWriter } from '../history/files.js';
import { type Network } from './network.js';

/** A broker or a NameServer. */
export interface Server {
  readonly name: string;
  /** It has said that its files are damaged. */
  readonly detectedCorruption?: boolean;
  /** Does nothing when it runs; does not wait until it serves. */
  start(): Promise<void>;
  /** As kill -9. */
  kill(): Promise<void>;
  /** Asks it to end, and waits for that. */
  stop(): Promise<void>;
  pause(): Promise<void>;
  resume(): Promise<void>;
}

/** What a run gives its cluster. */
export interface Environment {
  readonly machinesDirectory: string;
  readonly logDirectory: string;
  readonly history: HistoryWriter;
  readonly network: Network;
  /** The library of shim.c; null = this machine cannot have it. */
  readonly shim: string | null;
  /** Whether writes have to be noted. */
  readonly injectsPowerLoss: boolean;
  readonly timeoutMs: number;
}
