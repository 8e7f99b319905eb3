import { type Logger } from '@raftmq/base';
import { type ClusterAddress } from '../caller.js';

/** The configuration of a console; `raftmq console --help` describes each value. */
export interface ConsoleOptions {
  readonly cluster: ClusterAddress;
  /** Default: 127.0.0.1. */
  readonly host?: string;
  /** 0 = any free port. */
  readonly port: number;
  /** Such as `/mq`. Default: none. */
  readonly pathPrefix?: string;
  /** The host names by which browsers reach the console, besides `localhost` and IP addresses. */
  readonly allowedHosts?: readonly string[];
  /** Addresses or CIDR ranges whose `X-Forwarded-*` headers are believed. */
  readonly trustedProxies?: readonly string[];
  /** Serves other machines although the cluster does not enforce authentication. */
  readonly allowAnonymous?: boolean;
  readonly readOnly?: boolean;
  /** PEM files. Default: plain HTTP. */
  readonly https?: { readonly certificateFile: string; readonly keyFile: string } | null;
  /** The directory of the built web app. Default: only the API is served. */
  readonly pagesDirectory?: string;
  /** For tests. */
  readonly sampleIntervalMs?: number;
  /** For tests. */
  readonly maxRequests?: number;
  /** For tests. */
  readonly maxConnections?: number;
  readonly logger?: Logger;
}
