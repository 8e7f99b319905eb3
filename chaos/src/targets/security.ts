/*
 * The secrets and certificates of `raftmq chaos --secure`. All of them are generated for one run.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TestCa } from '@raftmq/base/testing';
import { type ClientCredentials } from '@raftmq/client';
import { type Login } from '../clients/sdk.js';

/** The users of a cluster, and the settings that make its nodes require them. */
export interface Security {
  readonly admin: Login;
  /** A user who may only produce and consume. */
  readonly application: Login;
  readonly nameServerSettings: Readonly<Record<string, unknown>>;
  readonly brokerSettings: Readonly<Record<string, unknown>>;
  /** The same login as `admin`, for `raftmq` commands. */
  readonly adminFlags: readonly string[];
}

/** Creates the files of a cluster with enforced authentication and mutual TLS. */
export function createSecurity(directory: string): Security {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const secret = (): string => randomBytes(32).toString('hex');
  const file = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const ca = new TestCa(directory);
  const tls = { verify: true, rootCertificatesFile: ca.file };
  const user = (accessKey: string): ClientCredentials => ({ accessKey, secretKey: secret() });
  const admin = user('admin');
  const adminPasswordFile = file('admin-password', admin.secretKey);
  const nameServerSettings = {
    clusterSecretFile: file('cluster-secret', secret()),
    tlsMode: 'enforcing',
    // The certificate must outlast the clock faults.
    ...ca.nodeSettings('node', { days: 3_000 }),
  };
  return {
    admin: { credentials: admin, tls },
    application: { credentials: user('application'), tls },
    nameServerSettings,
    brokerSettings: { ...nameServerSettings, accessControl: 'enforce', adminPasswordFile },
    adminFlags: ['--user', 'admin', '--password-file', adminPasswordFile, '--tls-ca', ca.file],
  };
}
