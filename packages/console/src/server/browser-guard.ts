import { isIP } from 'node:net';
import { type FastifyRequest } from 'fastify';
import { HttpError } from '../errors.js';

/** The headers of every response. Pages replace the content security policy with their own. */
export const SECURITY_HEADERS = {
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'cache-control': 'no-store',
};

/** Allows a page to load its own files and to call its own API, and nothing else. */
export function pagePolicy(nonce: string): string {
  return [
    "default-src 'none'",
    "script-src 'self'",
    `style-src 'self' 'nonce-${nonce}'`,
    "img-src 'self' data:",
    "font-src 'self'",
    "connect-src 'self'",
    "base-uri 'self'",
    "form-action 'self'",
    "frame-ancestors 'none'",
  ].join('; ');
}

/** Whether a host name or an IP address can only mean this machine. */
export function isLoopback(host: string): boolean {
  const address = host.replace(/^\[|\]$/g, '').replace(/^::ffff:/, '');
  if (isIP(address) === 4) return address.startsWith('127.');
  return address === '::1' || address === 'localhost';
}

/**
 * Prevents DNS rebinding, in which a foreign site points its own name at the console's address.
 * Such a request carries the foreign name. An IP address cannot be rebound.
 */
export function checkHost(request: FastifyRequest, allowedHosts: readonly string[]): void {
  // A page can set X-Forwarded-Host itself, so the Host header is checked in any case.
  for (const host of [request.headers.host ?? '', request.host]) {
    const name = host.toLowerCase().replace(/:\d+$/, '');
    if (name === 'localhost' || allowedHosts.includes(name)) continue;
    if (isIP(name.replace(/^\[|\]$/g, '')) !== 0) continue;
    throw new HttpError(
      403,
      'HOST_NOT_ALLOWED',
      `the console does not serve the host name "${name}"; if that name is yours, start the console with --allowed-host`,
    );
  }
}

/**
 * Prevents cross-site request forgery. Browsers say where a request comes from, and pages cannot
 * change these headers. Other clients send neither header.
 */
export function checkOrigin(request: FastifyRequest): void {
  const { origin, 'sec-fetch-site': site } = request.headers;
  const isForeignSite = site !== undefined && site !== 'same-origin' && site !== 'none';
  const isForeignOrigin =
    origin !== undefined && origin.replace(/^https?:\/\//, '') !== request.host.toLowerCase();
  if (!isForeignSite && !isForeignOrigin) return;
  throw new HttpError(
    403,
    'CROSS_ORIGIN',
    'the API refuses requests from pages of another origin; a proxy must keep the Host header, or be a --trusted-proxy that sets X-Forwarded-Host',
  );
}
