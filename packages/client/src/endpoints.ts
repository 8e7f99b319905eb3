import { isIP } from 'node:net';
import { formatHostPort, MqError, parseHostPort } from '@raftmq/base';
import { addressScheme, type Endpoints } from '@raftmq/protocol';

/** The lookahead keeps `ipv4:8081`, where `ipv4` is the host name. */
const SCHEME_PREFIX = /^(?:https?:\/\/|ipv[46]:(?=.*:))/;

/**
 * Parses `host:port;host:port`. IPv6 hosts are in brackets. An `ipv4:` or `ipv6:` prefix is
 * dropped.
 * @throws MqError CONFIG_INVALID naming the malformed address
 */
export function parseEndpoints(text: string): Endpoints {
  const parts = text
    .split(/[;,]/)
    .map((part) => part.trim())
    .filter((part) => part !== '');
  if (parts.length === 0) {
    throw new MqError('CONFIG_INVALID', 'endpoints are empty; write them as host:port;host:port');
  }
  const addresses = parts.map((part) => parseHostPort(part.replace(SCHEME_PREFIX, '')));
  const kinds = new Set(addresses.map(({ host }) => isIP(host)));
  const scheme = kinds.has(0)
    ? addressScheme.DOMAIN_NAME
    : kinds.has(6)
      ? addressScheme.IPV6
      : addressScheme.IPV4;
  return { scheme, addresses };
}

/** Formats each address as `host:port`, in the server's order. */
export function addressesOf(endpoints: Endpoints): readonly string[] {
  return endpoints.addresses.map(({ host, port }) => {
    const plain = host.replace(/^ipv[46]:/, '').replace(/^\[|\]$/g, '');
    return formatHostPort(plain, port);
  });
}
