import { createPrivateKey, X509Certificate } from 'node:crypto';
import { type DetailedPeerCertificate, type TLSSocket } from 'node:tls';

/** Protocol versions below this are refused, whatever the defaults of Node.js are. */
export const TLS_VERSION_MIN = 'TLSv1.2';
const CHAIN_LENGTH_MAX = 10;

/**
 * Parses all certificates of a PEM file.
 *
 * @throws Error if there is none, or if any is incomplete
 */
export function parseCertificates(pem: Buffer): X509Certificate[] {
  const blocks = pem.toString('latin1').split(/(?=-----BEGIN CERTIFICATE-----)/);
  const found = blocks.filter((block) => block.startsWith('-----BEGIN CERTIFICATE-----'));
  if (found.length === 0) throw new Error('it contains no PEM certificate');
  return found.map((block) => new X509Certificate(block));
}

/** The DNS names, IP addresses and URIs among the subject alternative names. */
export function alternativeNames(subjectAltName = ''): string[] {
  // Node.js escapes the commas within a name.
  return subjectAltName
    .split(', ')
    .flatMap((entry) => /^(?:DNS|IP Address|URI):(.+)$/.exec(entry)?.[1] ?? []);
}

/** Whether a certificate has one of the names. A wildcard in the certificate is not expanded. */
function hasName(subjectAltName: string | undefined, wanted: readonly string[]): boolean {
  const names = alternativeNames(subjectAltName).map(lowerCaseIfDns);
  return wanted
    .map(lowerCaseIfDns)
    .some((one) => names.some((name) => one === name || one === name.replace(/^[^./]+/, '*')));
}

function lowerCaseIfDns(name: string): string {
  return name.includes('/') ? name : name.toLowerCase();
}

/**
 * Whether the signatures of a chain lead to one of the CAs. The handshake verifies a chain against
 * all CAs of a node, and does not report which one it used.
 *
 * @param chain the end certificate first
 * @returns the CAs that issued the chain; empty if none did
 */
export function issuersOf(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): X509Certificate[] {
  for (const [index, certificate] of chain.entries()) {
    const found = authorities.filter(
      (one) => one.raw.equals(certificate.raw) || hasIssued(one, certificate),
    );
    const next = chain[index + 1];
    if (found.length > 0 || next === undefined || !hasIssued(next, certificate)) return found;
  }
  return [];
}

function hasIssued(issuer: X509Certificate, certificate: X509Certificate): boolean {
  return issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
}

/** The certificates that the other end presented, its own first; empty if it presented none. */
export function peerChain(socket: TLSSocket): X509Certificate[] {
  const chain: X509Certificate[] = [];
  // The result is null for a closed socket, and an empty object without a certificate.
  let next = socket.getPeerCertificate(true) as Partial<DetailedPeerCertificate> | null | undefined;
  while (next?.raw !== undefined && chain.length < CHAIN_LENGTH_MAX) {
    chain.push(new X509Certificate(next.raw));
    next = next.issuerCertificate === next ? null : next.issuerCertificate;
  }
  return chain;
}

/** @throws Error unless the key belongs to the first certificate */
export function checkKeyPair(certificates: Buffer, key: Buffer): void {
  if (!parseCertificates(certificates)[0]!.checkPrivateKey(createPrivateKey(key)))
    throw new Error('the key does not belong to the certificate');
}

const WITNESS_DOMAIN = '.witness.raftmq.internal';

/** The subject alternative name of the certificate of a broker group's witness (ADR 0112). */
export function witnessNameOf(brokerGroup: string): string {
  return brokerGroup + WITNESS_DOMAIN;
}

/** Whether a certificate belongs to any witness. It is then no node or client certificate. */
export function hasWitnessName(subjectAltName: string | undefined): boolean {
  return alternativeNames(subjectAltName).some((name) =>
    name.toLowerCase().endsWith(WITNESS_DOMAIN),
  );
}

/**
 * What the names of a certificate from a cluster CA make its holder.
 *
 * @param witnessOf the broker group whose witness is accepted; undefined = none is
 */
export function memberKindOf(
  subjectAltName: string | undefined,
  clusterNames: readonly string[],
  witnessOf: string | undefined,
): 'node' | 'witness' | null {
  if (!hasWitnessName(subjectAltName)) return hasName(subjectAltName, clusterNames) ? 'node' : null;
  const isOwn = witnessOf !== undefined && hasName(subjectAltName, [witnessNameOf(witnessOf)]);
  return isOwn ? 'witness' : null;
}
