/*
 * Receipt handles: the tokens with which consumers acknowledge a message or change its invisible
 * time. Recall handles, in this folder too, identify a delayed message.
 *
 * Both are stateless and signed with the broker group's replicated secret, so any replica can
 * verify them, also after a failover, and clients cannot forge them. Brokers are the callers.
 */

import { createHmac } from 'node:crypto';
import { assert, readInt32, readUInt32, writeInt32 } from '@raftmq/base';
import { sipHash128Key, SipHash } from './sip-hash.js';

/**
 * A receipt handle is the base64url text of these bytes (docs/internals/formats/receipt-handle.md). All
 * messages of one lease share the bytes up to the padding.
 *
 *   size field
 *      1 format version (1)
 *      1 length of the broker group name, then the name
 *      4 queueId
 *      7 leaseId
 *    0-2 zeros, so that what follows starts on a base64 boundary
 *      7 queueOffset
 *      3 attempt
 *      8 tag: SipHash-2-4 of queueOffset and attempt
 *
 * The SipHash key is the first 16 bytes of HMAC-SHA256(secret, all bytes up to the padding,
 * consumer group, topic, history). Without the secret, a handle cannot be altered or used elsewhere.
 */
const VERSION = 1;
const SUFFIX_SIZE_BYTES = 18;
const SUFFIX_LENGTH = 24;
const BROKER_GROUP_SIZE_BYTES_MAX = 255;
const ATTEMPT_MAX = 0xff_ffff;
/** A longer text is no handle: group name of 255 bytes, rounded up. */
const HANDLE_LENGTH_MAX = 392;
const TWO_32 = 0x1_0000_0000;

/** Size of the secret that handles are made with. */
export const RECEIPT_SECRET_SIZE_BYTES = 32;

/** The content of a verified handle. */
export interface ReceiptHandle {
  readonly queueId: number;
  readonly queueOffset: number;
  readonly leaseId: number;
  /** From 1. */
  readonly attempt: number;
}

/** The content of an unverified handle. */
interface ClaimedReceipt extends ReceiptHandle {
  readonly brokerGroup: string;
}

const BASE64URL = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
/** By character code; -1 for others. */
const DIGITS = Int8Array.from({ length: 128 }, (_, code) =>
  BASE64URL.indexOf(String.fromCharCode(code)),
);
/** Scratch space for the handle that is being verified. */
const suffix = Buffer.alloc(SUFFIX_SIZE_BYTES);

/** Identifies a lease. */
interface LeaseName {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly leaseId: number;
}

/** The bytes of the handle that is being made. All leases of a broker group share them. */
class HandleScratch {
  /** The bytes up to the padding. */
  readonly prefix: Buffer;
  readonly #bytes: Buffer;
  readonly #queueIdAt: number;

  constructor(brokerGroup: Buffer) {
    this.#queueIdAt = 2 + brokerGroup.length;
    const prefixBytes = Math.ceil((this.#queueIdAt + 11) / 3) * 3;
    this.#bytes = Buffer.alloc(prefixBytes + SUFFIX_SIZE_BYTES);
    this.#bytes.set([VERSION, brokerGroup.length, ...brokerGroup]);
    this.prefix = this.#bytes.subarray(0, prefixBytes);
  }

  /** Writes the prefix of a lease, and returns the bytes of the whole handle. */
  begin({ queueId, leaseId }: LeaseName): Buffer {
    writeUint56(this.#bytes, leaseId, writeInt32(this.#bytes, queueId, this.#queueIdAt));
    return this.#bytes;
  }
}

/** Makes and checks the handles of one lease. */
class ReceiptLease {
  readonly #name: LeaseName;
  readonly #prefix: string;
  readonly #scratch: HandleScratch;
  readonly #sip: SipHash;

  /** Use {@link ReceiptHandles.lease}. */
  constructor(name: LeaseName, prefix: string, scratch: HandleScratch, sip: SipHash) {
    this.#name = name;
    this.#prefix = prefix;
    this.#scratch = scratch;
    this.#sip = sip;
  }

  /** Whether a handle claims to be of this lease. */
  isClaimed(text: string, group: string, topic: string): boolean {
    const name = this.#name;
    return group === name.group && topic === name.topic && isOfLease(text, this.#prefix);
  }

  /**
   * Verifies a handle that claims to belong to this lease.
   *
   * @returns null if the handle is forged or malformed
   */
  check(text: string): ReceiptHandle | null {
    for (let at = 0, from = this.#prefix.length; at < SUFFIX_SIZE_BYTES;) {
      let bits = 0;
      for (let i = 0; i < 4; i++) bits = (bits << 6) | (DIGITS[text.charCodeAt(from++)] ?? -1);
      if (bits < 0) return null;
      suffix[at++] = bits >> 16;
      suffix[at++] = bits >> 8;
      suffix[at++] = bits;
    }
    const queueOffset = readUint56(suffix, 0);
    if (!Number.isSafeInteger(queueOffset)) return null;
    const attempt = readInt32(suffix, 6) & ATTEMPT_MAX;
    const sip = this.#sip;
    sip.hash(queueOffset >>> 0, Math.floor(queueOffset / TWO_32), attempt, 0);
    // A constant-time comparison, so that timing does not reveal how much of the tag matched.
    const wrong = (readInt32(suffix, 10) ^ sip.high) | (readInt32(suffix, 14) ^ sip.low);
    const { queueId, leaseId } = this.#name;
    return wrong === 0 ? { queueId, queueOffset, leaseId, attempt } : null;
  }

  /**
   * The handle of one message of the lease.
   *
   * @param queueOffset a safe integer, not negative (asserted)
   * @param attempt from 1 to 2^24 - 1 (asserted)
   */
  handle(queueOffset: number, attempt: number): string {
    assert(Number.isSafeInteger(queueOffset), 'a queue offset is a safe integer');
    assert(queueOffset >= 0, 'a queue offset is not negative');
    assert(attempt >= 1 && attempt <= ATTEMPT_MAX, 'an attempt is counted from 1 and fits 24 bits');
    const bytes = this.#scratch.begin(this.#name);
    const at = bytes.length - SUFFIX_SIZE_BYTES;
    // The offset overwrites the first of these four bytes.
    writeInt32(bytes, attempt, at + 6);
    writeUint56(bytes, queueOffset, at);
    this.#sip.hash(queueOffset >>> 0, Math.floor(queueOffset / TWO_32), attempt, 0);
    writeInt32(bytes, this.#sip.high, at + 10);
    writeInt32(bytes, this.#sip.low, at + 14);
    // Two joined strings would be copied again when the response is encoded.
    return bytes.toString('base64url');
  }
}

/** The number of leases in each of two generations that are cached to verify acknowledgments. */
const LEASES_MAX = 512;

/** Creates and verifies the receipt handles of one broker group. */
export class ReceiptHandles {
  readonly #secret: Buffer;
  readonly #historyOf: (leaseId: number) => number;
  readonly #scratch: HandleScratch;
  /** By the text that their handles begin with. */
  #leases = new Map<string, ReceiptLease>();
  #olderLeases = new Map<string, ReceiptLease>();
  /** The handles of one lease come one after another. */
  #last: ReceiptLease | undefined;

  /**
   * @param secret 32 bytes (asserted); kept
   * @param brokerGroup name of the broker group, at most 255 bytes (asserted)
   * @param historyOf distinguishes leases with the same id, if the broker group has lost log
   *   entries; 0 before the first loss. Its results must not change.
   */
  constructor(
    secret: Buffer,
    brokerGroup: string,
    historyOf: (leaseId: number) => number = () => 0,
  ) {
    assert(
      secret.length === RECEIPT_SECRET_SIZE_BYTES,
      'the secret of receipt handles has 32 bytes',
    );
    this.#secret = secret;
    this.#historyOf = historyOf;
    const name = Buffer.from(brokerGroup);
    assert(name.length <= BROKER_GROUP_SIZE_BYTES_MAX, 'a broker group name has at most 255 bytes');
    this.#scratch = new HandleScratch(name);
  }

  /**
   * Starts the handles of a lease. Costs one HMAC; each handle after that costs well under a microsecond.
   *
   * @param group full name of the consumer group
   * @param topic full name of the topic
   * @param queueId from 0 (asserted)
   * @param leaseId a safe integer, not negative (asserted)
   */
  lease(group: string, topic: string, queueId: number, leaseId: number): ReceiptLease {
    assert(queueId >>> 0 === queueId, 'a queue id is not negative, and fits 32 bits');
    assert(
      Number.isSafeInteger(leaseId) && leaseId >= 0,
      'a lease id is a safe integer, not negative',
    );
    const name = { group, topic, queueId, leaseId };
    const scratch = this.#scratch;
    scratch.begin(name);
    const text = scratch.prefix.toString('base64url');
    const lease = new ReceiptLease(name, text, scratch, this.#derive(scratch.prefix, name));
    if (this.#leases.size >= LEASES_MAX) {
      this.#olderLeases = this.#leases;
      this.#leases = new Map();
    }
    this.#leases.set(text, lease);
    return lease;
  }

  /**
   * Reads a handle that a client sent.
   *
   * @returns null for anything that this broker group did not make for this group and topic
   */
  parse(text: string, group: string, topic: string): ReceiptHandle | null {
    if (this.#last?.isClaimed(text, group, topic) !== true)
      this.#last = this.#leaseOf(text, group, topic);
    return this.#last?.check(text) ?? null;
  }

  #leaseOf(text: string, group: string, topic: string): ReceiptLease | undefined {
    const prefix = leaseOfHandle(text);
    const known = this.#leases.get(prefix) ?? this.#olderLeases.get(prefix);
    if (known?.isClaimed(text, group, topic) === true) return known;
    const claimed = peekReceiptHandle(text);
    if (claimed === null) return undefined;
    const lease = this.lease(group, topic, claimed.queueId, claimed.leaseId);
    // A handle of another broker group has a different prefix.
    return lease.isClaimed(text, group, topic) ? lease : undefined;
  }

  /** Names have no NUL, so the parts cannot run into each other. */
  #derive(prefix: Buffer, { group, topic, leaseId }: LeaseName): SipHash {
    const history = this.#historyOf(leaseId);
    const digest = createHmac('sha256', this.#secret)
      .update(prefix)
      .update(`\0${group}\0${topic}${history === 0 ? '' : `\0${history}`}`)
      .digest();
    return new SipHash(sipHash128Key(digest));
  }
}

/**
 * Reads what a handle claims, without checking that it is genuine: to find the broker group that can check it.
 *
 * @returns null when the text has not the shape of a handle
 */
export function peekReceiptHandle(text: string): ClaimedReceipt | null {
  const bytes = decode(text);
  return bytes === null ? null : read(bytes);
}

/** The lease of the handle that was read last, because the handles of a lease arrive together. */
let lastNamed = { lease: '', brokerGroup: '' };

/** Whether a handle claims to be of this broker group. Does not check that it is genuine. */
export function namesBrokerGroup(text: string, brokerGroup: string): boolean {
  if (lastNamed.lease === '' || !isOfLease(text, lastNamed.lease)) {
    const claimed = peekReceiptHandle(text);
    if (claimed === null) return false;
    lastNamed = { lease: leaseOfHandle(text), brokerGroup: claimed.brokerGroup };
  }
  return lastNamed.brokerGroup === brokerGroup;
}

function isOfLease(text: string, lease: string): boolean {
  return text.length === lease.length + SUFFIX_LENGTH && leaseOfHandle(text) === lease;
}

/** The part of a handle that all of its lease have in common: broker group, queue and lease. */
function leaseOfHandle(text: string): string {
  return text.slice(0, -SUFFIX_LENGTH);
}

function decode(text: string): Buffer | null {
  if (text.length > HANDLE_LENGTH_MAX || text.length % 4 !== 0 || !/^[A-Za-z0-9_-]+$/.test(text))
    return null;
  return Buffer.from(text, 'base64url');
}

function read(bytes: Buffer): ClaimedReceipt | null {
  const nameLength = bytes[1]!;
  const used = 2 + nameLength + 11;
  const prefixSize = Math.ceil(used / 3) * 3;
  if (bytes[0] !== VERSION || bytes.length !== prefixSize + SUFFIX_SIZE_BYTES) return null;
  for (let at = used; at < prefixSize; at++) if (bytes[at] !== 0) return null;
  const leaseId = readUint56(bytes, used - 7);
  const queueOffset = readUint56(bytes, prefixSize);
  if (!Number.isSafeInteger(leaseId) || !Number.isSafeInteger(queueOffset)) return null;
  return {
    brokerGroup: bytes.toString('utf8', 2, 2 + nameLength),
    queueId: bytes.readUInt32BE(used - 11),
    queueOffset,
    leaseId,
    attempt: bytes.readUIntBE(prefixSize + 7, 3),
  };
}

function writeUint56(bytes: Buffer, value: number, at: number): void {
  const high = Math.floor(value / TWO_32);
  bytes[at] = high >>> 16;
  bytes[at + 1] = (high >>> 8) & 0xff;
  bytes[at + 2] = high & 0xff;
  writeInt32(bytes, value, at + 3);
}

function readUint56(bytes: Buffer, at: number): number {
  return (readInt32(bytes, at) >>> 8) * TWO_32 + readUInt32(bytes, at + 3);
}
