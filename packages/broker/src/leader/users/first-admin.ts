import { readFileSync } from 'node:fs';
import {
  errorText,
  flag,
  MqError,
  subject,
  text,
  type Clock,
  type Logger,
  type SettingsOf,
} from '@raftmq/base';
import { checkPassword, checkUserName, type ClusterSecret } from '@raftmq/auth';
import { METADATA } from '@raftmq/broker-store/schema';
import { type ClusterMetadata } from '../metadata/cluster-metadata.js';
import { type UserChanges } from './user-changes.js';
import { accountKey, passwordKey } from './user-records.js';
import { type UserStore } from './user-store.js';

/** The settings for users. The admin password is no setting, because settings can be listed. */
export const userSettings = subject('Security', {
  adminUser: text({
    default: 'admin',
    doc: 'Name of the first Super user. The leader creates it if no user ever had this name.',
  }),
  adminPasswordFile: text({
    default: '',
    doc:
      'File whose first line is the password of adminUser; the alternative is the variable RAFTMQ_ADMIN_PASSWORD. ' +
      'Without either, a cluster with access control generates a password and prints it once.',
  }),
  resetAdmin: flag({
    default: false,
    doc:
      'Recovers from a lost password or cluster secret: when this broker first leads, it makes ' +
      'adminUser an enabled Super user with the configured password. Turn it off afterwards.',
  }),
  revealPasswords: flag({
    default: false,
    doc:
      'Include passwords when a Super user reads users over remoting. "mqadmin copyUser" and the ' +
      "Dashboard's login mode acl need this.",
  }),
});

type UserSettings = SettingsOf<typeof userSettings>;

/** The configuration of the first admin. */
export interface FirstAdmin {
  readonly name: string;
  readonly password: string;
  readonly isGenerated: boolean;
  readonly reset: boolean;
}

const GENERATED_PASSWORD_BYTES = 16;
/** Above every Unix time in milliseconds. */
const END_OF_TIME_MS = 9e15;

/**
 * @param givenPassword the value of RAFTMQ_ADMIN_PASSWORD, or ''
 * @returns null if this broker creates no admin
 * @throws MqError CONFIG_INVALID
 */
export function firstAdminOf(
  settings: UserSettings & { readonly accessControl: string },
  givenPassword: string,
  secret: Pick<ClusterSecret, 'deriveKeys'> | null,
): FirstAdmin | null {
  const { adminUser: name, adminPasswordFile: file, resetAdmin: reset } = settings;
  const invalid = (reason: string): MqError =>
    new MqError('CONFIG_INVALID', `cannot set up the first admin: ${reason}`);
  const isGenerated = file === '' && givenPassword === '';
  if (file !== '' && givenPassword !== '')
    throw invalid('set RAFTMQ_ADMIN_PASSWORD or adminPasswordFile, not both');
  if (isGenerated && reset)
    throw invalid(
      'resetAdmin needs the new password in RAFTMQ_ADMIN_PASSWORD or adminPasswordFile',
    );
  if (isGenerated && settings.accessControl === 'off') return null;
  if (secret === null)
    throw invalid('its password is encrypted with the cluster secret; set clusterSecretFile');
  try {
    let password = givenPassword;
    if (file !== '') password = readFileSync(file, 'utf8').split(/\r?\n/)[0]!;
    // Broker groups that start before they find each other must generate the same password.
    if (isGenerated)
      password = secret.deriveKeys('first admin')[0]!.toString('hex', 0, GENERATED_PASSWORD_BYTES);
    checkUserName(name);
    checkPassword(password);
    return { name, password, isGenerated, reset };
  } catch (error) {
    throw invalid(errorText(error));
  }
}

export interface AdminBootstrapOptions {
  readonly admin: FirstAdmin;
  readonly store: UserStore;
  readonly changes: UserChanges;
  readonly metadata: Pick<ClusterMetadata, 'table' | 'publish'>;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly logger: Logger;
  /** Shows a generated password to the operator. */
  readonly show: (name: string, password: string) => void;
}

/** Creates or resets the first admin. */
export class AdminBootstrap {
  readonly #options: AdminBootstrapOptions;
  #isDone = false;
  #hasShown = false;

  constructor(options: AdminBootstrapOptions) {
    this.#options = options;
  }

  /** Call on the leader, after it has merged the records of the other broker groups. */
  async run(): Promise<void> {
    if (this.#isDone) return;
    const { admin, store, logger } = this.#options;
    const isUnused = store.keysOf(admin.name).length === 0;
    const hasSuperUser = store.all().some(({ type }) => type === 'Super');
    if (admin.reset) await this.#reset();
    else if (isUnused && !(admin.isGenerated && hasSuperUser)) await this.#create();
    else if (!admin.isGenerated && store.find(admin.name)?.password !== admin.password)
      logger.info({ user: admin.name }, 'configured admin password ignored: the user was changed');
    this.#isDone = true;
  }

  async #create(): Promise<void> {
    const { admin, changes, metadata, clock, logger, show } = this.#options;
    const { name, password, isGenerated } = admin;
    const nowMs = Math.round(clock.wallMs());
    // Generation and counter 0 lose against every creation, change and deletion of this name.
    // Between two first admins, the earlier one wins.
    const id = { name, generation: 0 };
    const brokerGroup = `${END_OF_TIME_MS - nowMs}-${metadata.table.brokerGroup}`;
    const common = { version: { counter: 0, brokerGroup }, deletion: null };
    const account = METADATA.encode('user', {
      type: 'Super',
      status: 'enable',
      createdAtMs: nowMs,
    });
    const ciphertexts = [changes.encrypt(name, password)];
    try {
      await metadata.publish([
        { ...common, key: accountKey(id), value: account },
        {
          ...common,
          key: passwordKey(id),
          value: METADATA.encode('password', { changedAtMs: nowMs, ciphertexts }),
        },
      ]);
    } finally {
      // A proposal that fails here can still be committed by the next leader.
      if (isGenerated && !this.#hasShown) show(name, password);
      this.#hasShown = true;
    }
    logger.info({ user: name, generatedPassword: isGenerated }, 'first admin created');
  }

  async #reset(): Promise<void> {
    const { admin, store, changes, logger } = this.#options;
    const { name, password } = admin;
    const ciphertext = changes.encrypt(name, password);
    const wanted = { name, type: 'Super', status: 'enable', ciphertext } as const;
    const authority = { caller: { require: (): void => undefined } };
    if (store.get(name) === null) await changes.create(wanted, authority);
    else await changes.update(name, wanted, authority);
    logger.warn({ user: name }, 'admin was reset; turn resetAdmin off');
  }
}
