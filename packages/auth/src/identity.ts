/*
 * How a broker names the caller of a request that it forwards: `NAME/PASSWORD-ID/DIGEST`. The
 * broker that executes the request compares this with its own copy of the user. An identity has no
 * secret and proves nothing by itself; the signature of the forwarding broker covers it.
 */

import { hash } from 'node:crypto';
import { type User } from './user.js';

/** The identity of a call that a broker makes for itself. No user name contains a `/`. */
export const BROKER_IDENTITY = '/';
/** The identity of a client that was not authenticated. */
export const NO_IDENTITY = '';

/** Follows an identity from a broker that does not enforce permissions. */
const UNCHECKED = '/unchecked';
const DIGEST_LENGTH = 22;

const identities = new WeakMap<User, string>();

/**
 * Two brokers with the same identity for a user make the same decisions about its requests.
 *
 * @param isChecked whether the request had to pass the user's ACL
 */
export function identityOf(user: User, isChecked = true): string {
  let identity = identities.get(user);
  if (identity === undefined) {
    const digest = hash('sha256', JSON.stringify([user.type, user.status, user.acl]), 'base64url');
    identities.set(user, (identity = loginOf(user) + digest.slice(0, DIGEST_LENGTH)));
  }
  return isChecked ? identity : identity + UNCHECKED;
}

/** '' for {@link BROKER_IDENTITY} and {@link NO_IDENTITY}. */
export function nameIn(identity: string): string {
  const end = identity.indexOf('/');
  return end < 0 ? identity : identity.slice(0, end);
}

/** Whether the caller was authenticated with the password that the user has here. */
export function hasPasswordOf(identity: string, user: User): boolean {
  return identity === identityOf(user) || identity.startsWith(loginOf(user));
}

/** Whether the forwarding broker has the same copy of the user. */
export function isCopyOf(identity: string, user: User | null): boolean {
  return user !== null && identity.startsWith(identityOf(user));
}

function loginOf({ name, passwordId }: User): string {
  return `${name}/${passwordId}/`;
}
