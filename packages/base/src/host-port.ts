/* Parses and formats network addresses of the form `host:port` and `[ipv6]:port`. */

import { isIPv6 } from 'node:net';
import { MqError } from './errors.js';

export interface HostPort {
  /** A host name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

export interface HostPortOptions {
  /** Accepts port 0, which a server reports for a listener that it has not opened. */
  readonly allowPortZero?: boolean;
  /** Accepts `::1:8081`, as RocketMQ does: the text after the last colon is the port. */
  readonly allowUnbracketedIpv6?: boolean;
}

const HOST_NAME = /^[\p{L}\p{M}\p{N}._-]+$/u;
const MAX_PORT = 65_535;

/**
 * Parses `host:port` or `[ipv6]:port`. Does not resolve the host.
 *
 * @throws MqError CONFIG_INVALID with the address and what is wrong with it
 */
export function parseHostPort(address: string, options: HostPortOptions = {}): HostPort {
  const parsed = parse(address, options);
  if (typeof parsed !== 'string') return parsed;
  throw new MqError(
    'CONFIG_INVALID',
    `invalid address "${address}": ${parsed}; write host:port or [ipv6]:port`,
  );
}

/** Like {@link parseHostPort}, but returns null for an invalid address. */
export function tryParseHostPort(address: string, options: HostPortOptions = {}): HostPort | null {
  const parsed = parse(address, options);
  return typeof parsed === 'string' ? null : parsed;
}

/** Formats an address, with brackets around an IPv6 host. */
export function formatHostPort(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** @returns the address, or the reason why it is invalid */
function parse(address: string, options: HostPortOptions): HostPort | string {
  const colon = address.lastIndexOf(':');
  if (colon < 0 || address.endsWith(']')) return 'the port is missing';
  const portText = address.slice(colon + 1);
  const port = Number(portText);
  const minPort = options.allowPortZero === true ? 0 : 1;
  if (!/^\d{1,5}$/.test(portText) || port < minPort || port > MAX_PORT)
    return `the port must be a number from ${minPort} to ${MAX_PORT}`;

  const hasBrackets = address.startsWith('[') && address[colon - 1] === ']';
  const host = hasBrackets ? address.slice(1, colon - 1) : address.slice(0, colon);
  if (host === '') return 'the host is missing';
  if (HOST_NAME.test(host)) return { host, port };
  // The zone of a link-local address is an interface name, for which isIPv6() is too strict.
  if (!isIPv6(host.replace(/%[\w.-]+$/, ''))) return 'the host is not a name or an IP address';
  if (!hasBrackets && options.allowUnbracketedIpv6 !== true) return 'an IPv6 host needs brackets';
  return { host, port };
}
