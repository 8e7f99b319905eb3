/* Tells a cluster that is down from one that runs, but that these options cannot connect to. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { errorText, tryParseHostPort } from '@raftmq/base';
import { type ClientTls, HEALTH_SERVICE, isRpcError, RpcChannel } from '@raftmq/rpc';
import { type ParsedOptions } from './command.js';
import { addressesOf, tlsOf } from './connection.js';

const TIMEOUT_MS = 3_000;
export const START_REMEDY = 'start the cluster, or give its address with --namesrv or --endpoints';

export interface ConnectionProblem {
  /** A server accepted the TCP connection. */
  readonly isListening: boolean;
  readonly what: string;
  readonly remedy: string;
}

/**
 * Sends a health check, which needs no credentials, to each address.
 *
 * @returns null if any server responds; otherwise one problem, preferably of a running server
 */
export async function checkConnection(options: ParsedOptions): Promise<ConnectionProblem | null> {
  const given = addressesOf(options);
  const addresses = ('namesrv' in given ? given.namesrv : given.endpoints).match(/[^;,\s]+/g) ?? [];
  const tls = tlsOf(options);
  const problems = await Promise.all(addresses.map((address) => checkServer(address, tls)));
  if (problems.includes(null)) return null;
  return problems.find((problem) => problem?.isListening) ?? problems[0] ?? null;
}

async function checkServer(
  address: string,
  tls: ClientTls | null,
): Promise<ConnectionProblem | null> {
  const target = tryParseHostPort(address);
  if (target === null) return null;
  const socket = connect(target);
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(TIMEOUT_MS) });
  } catch {
    return { isListening: false, what: `${address} accepts no connection`, remedy: START_REMEDY };
  } finally {
    socket.destroy();
  }
  const channel = new RpcChannel({ address, tls });
  try {
    const deadlineMs = Date.now() + TIMEOUT_MS;
    await channel.service(HEALTH_SERVICE).unary('Check', {}, { deadlineMs });
    return null;
  } catch (error) {
    const remedy = `a server is running at ${address}; ${remedyFor(error, tls)}`;
    return { isListening: true, what: errorText(error), remedy };
  } finally {
    channel.close();
  }
}

function remedyFor(error: unknown, tls: ClientTls | null): string {
  if (isRpcError(error) && error.status === 'DEADLINE_EXCEEDED')
    return 'check its log and the load of its machine';
  return tls === null
    ? 'check the port, and if it requires TLS, add --tls-ca FILE or --context NAME'
    : "correct this command's TLS options, or the server's certificate";
}
