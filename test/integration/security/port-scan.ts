/*
 * Sends every RPC and every remoting request code to a port, without the credentials of a user.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorText } from '@raftmq/base';
import { requestCode, responseCode, statusCode } from '@raftmq/protocol';
import {
  type CallSigner,
  type ClientTls,
  HEALTH_SERVICE,
  loadService,
  type ProtoMethod,
  RemotingClient,
  RpcChannel,
} from '@raftmq/rpc';
import { CHECKOUT } from '../../checkout.js';

const PROTO = join(CHECKOUT, 'proto');
/** All services in `proto/`, apart from gRPC's own. */
const SERVICES = readdirSync(PROTO, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.proto') && !name.startsWith('grpc'))
  .flatMap((name) => {
    const text = readFileSync(join(PROTO, name), 'utf8');
    const prefix = /^package (\S+);/m.exec(text)![1];
    return Array.from(text.matchAll(/^service (\w+)/gm), ([, service]) => `${prefix}.${service}`);
  });
/** What a secured cluster serves to any host. */
export const PUBLIC_REQUESTS = {
  broker: ['Check', 'GetLastKnownIdentity', 'WhoAmI'],
  namesrv: [
    'Check',
    'GET_BROKER_CLUSTER_INFO',
    'GET_ROUTEINFO_BY_TOPIC',
    'GetCluster',
    'GetTopicRoute',
  ],
  raft: [],
};
const TIMEOUT_MS = 30_000;
const REFUSALS: readonly unknown[] = [statusCode.UNAUTHORIZED, statusCode.NOT_IMPLEMENTED];

/** What one port gave away. */
export interface ScanResult {
  /** The requests that were not refused. */
  readonly served: string[];
  /** The responses and errors of the requests that were refused. */
  readonly refusals: string[];
}

/**
 * @param name an existing topic and consumer group, which the requests ask for
 * @param sign signs the RPCs as a broker does
 */
export async function scan(
  address: string,
  tls: ClientTls | null,
  name: string,
  sign?: CallSigner,
): Promise<ScanResult> {
  const result: ScanResult = { served: [], refusals: [] };
  const channel = new RpcChannel({ address, tls, sign });
  const remoting = new RemotingClient({ tls });
  const refused = (error: unknown): null => (result.refusals.push(errorText(error)), null);
  try {
    const methods = SERVICES.flatMap((service) => [...loadService(service).values()]);
    for (const method of [...methods, loadService(HEALTH_SERVICE).get('Check')!]) {
      const responses = await channel
        .allResponses(method.path, requestOf(method, name), {
          deadlineMs: Date.now() + TIMEOUT_MS,
          headers: { 'x-mq-client-id': 'scanner' },
        })
        .catch(refused);
      if (responses === null) continue;
      if (responses.every((bytes) => isRefusal(method.response.decode(bytes))))
        result.refusals.push(...responses.map(String));
      else result.served.push(method.name);
    }
    const fields = { topic: name, consumerGroup: name, groupName: name, queueId: '0' };
    for (const [request, code] of Object.entries(requestCode)) {
      const response = await remoting.invoke(address, { code, fields }, TIMEOUT_MS).catch(refused);
      if (response === null) continue;
      const { NO_PERMISSION, REQUEST_CODE_NOT_SUPPORTED } = responseCode;
      const needsTls = response.code !== responseCode.SUCCESS && response.remark.includes('TLS');
      if (
        needsTls ||
        response.code === NO_PERMISSION ||
        response.code === REQUEST_CODE_NOT_SUPPORTED
      )
        result.refusals.push(JSON.stringify({ ...response, body: String(response.body) }));
      else result.served.push(request);
    }
  } finally {
    channel.close();
    remoting.close();
  }
  return result;
}

function requestOf({ path, request }: ProtoMethod, name: string): Buffer {
  const resource = path.startsWith('/apache') ? { name } : name;
  try {
    return request.encode({ name, topic: resource, group: resource });
  } catch {
    // One of these fields has another type in this request.
    return request.encode({});
  }
}

function isRefusal(response: object): boolean {
  type Coded = { readonly code?: number };
  const { status, result, code } = response as Coded & { status?: Coded; result?: Coded };
  return REFUSALS.includes(status?.code ?? result?.code ?? code);
}
