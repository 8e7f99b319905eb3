import { MqError } from '@raftmq/base';
import { statusCode } from '@raftmq/protocol';
import {
  type AccessCheck,
  type AccessReport,
  type AclEntry,
  type AclEntryInput,
  type AclRevocation,
  type Identity,
  type NewUser,
  type PasswordKeys,
  type UserInfo,
  type UserType,
  type UserUpdate,
} from './access-model.js';
import {
  type AdminCalls,
  type AdminRequest,
  type AdminResponse,
  CHANGE_TIMEOUT_MS,
  checkResult,
  type ResultMethod,
} from './admin-calls.js';
import { callEveryReplica, describeFailures } from './every-replica.js';
import { type MetadataChange } from './model.js';

type ChangeMethod = 'CreateUser' | 'UpdateUser' | 'DeleteUser' | 'ChangeAcl';

/**
 * Manages users and their ACLs. Available as `AdminClient.access`.
 *
 * Users belong to the whole cluster. When a change resolves without warnings, every replica of
 * every broker group has it. Reading needs Get on the cluster, and changing needs Update. Only a Super user can
 * create, change or delete a Super user. Methods reject with `NOT_FOUND` for an unknown user.
 */
export class AccessApi {
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(calls: AdminCalls) {
    this.#calls = calls;
  }

  /**
   * Returns the access control mode and the user of this client. It needs no permission.
   * @param options `lastKnown`: a replica without a leader responds too, from users that may be
   *   outdated. Only diagnostic calls accept such an identity. Default: false.
   * @throws MqError `UNAUTHORIZED` for wrong credentials, if access control is enforced
   */
  async whoAmI(options: { readonly lastKnown?: boolean } = {}): Promise<Identity> {
    const addresses = (await this.#calls.entryPoints()).flat();
    const method = options.lastKnown === true ? 'GetLastKnownIdentity' : 'WhoAmI';
    const response = await this.#calls.unary(addresses, method, {});
    const { mode, hasUsers, name, type, readOnly, restricted, revision } = response;
    const user = name === '' ? null : { name, type: type as UserType };
    return { mode: mode as Identity['mode'], hasUsers, user, readOnly, restricted, revision };
  }

  /**
   * Lists the users, ordered by name.
   * @param options `filter` selects the names that contain it
   */
  async listUsers(options: { readonly filter?: string } = {}): Promise<UserInfo[]> {
    const pages = await this.#pages('ListUsers', { filter: options.filter });
    return pages.flatMap(({ users }) => users as readonly UserInfo[]);
  }

  /** Returns a user with its ACL. */
  async getUser(name: string): Promise<UserInfo & { readonly acl: readonly AclEntry[] }> {
    if (name === '') throw new MqError('BAD_REQUEST', 'The username is blank');
    const { users } = await this.#call('ListUsers', { name });
    const { acls } = await this.#call('ListAcls', { user: name });
    return { ...(users[0] as UserInfo), acl: (acls[0]?.entries ?? []) as readonly AclEntry[] };
  }

  /**
   * Creates a user. Repeating the call succeeds.
   * @throws MqError `PRECONDITION_FAILED` if the user exists with other values, or the cluster has
   *   no secret
   */
  createUser({ name, password, type, enabled, acl }: NewUser): Promise<MetadataChange> {
    return this.#change('CreateUser', { name, password, type, status: statusOf(enabled), acl });
  }

  /**
   * Whether an existing user has this password. It changes nothing, and needs the permission to
   * change the user.
   * @param user the user as `listUsers` returned it
   */
  async hasPassword(
    user: Pick<UserInfo, 'name' | 'type' | 'enabled'>,
    password: string,
  ): Promise<boolean> {
    const { name, type, enabled } = user;
    try {
      await this.#call('CreateUser', {
        name,
        password,
        type,
        status: statusOf(enabled),
        dryRun: true,
      });
      return true;
    } catch (error) {
      if ((error as MqError).code === 'PRECONDITION_FAILED') return false;
      throw error;
    }
  }

  /**
   * Changes the password, type or status of a user.
   * @throws MqError `PRECONDITION_FAILED` for the last enabled Super user, unless `force` is set
   */
  async updateUser(name: string, update: UserUpdate): Promise<MetadataChange> {
    const { password, type, enabled, force } = update;
    if (password === '') throw new MqError('BAD_REQUEST', 'password can not be blank');
    return this.#change('UpdateUser', { name, password, type, status: statusOf(enabled), force });
  }

  /**
   * Deletes a user and its ACL.
   * @throws MqError `PRECONDITION_FAILED` for the last enabled Super user, unless `force` is set
   */
  deleteUser(name: string, options: { readonly force?: boolean } = {}): Promise<MetadataChange> {
    return this.#change('DeleteUser', { name, force: options.force });
  }

  /**
   * Lists ACL entries, ordered by user, policy and resource.
   * @param options `user` selects one user; `resourceFilter` selects the resources that contain it
   */
  async listAcls(
    options: { readonly user?: string; readonly resourceFilter?: string } = {},
  ): Promise<(AclEntry & { readonly user: string })[]> {
    const pages = await this.#pages('ListAcls', options);
    return pages
      .flatMap(({ acls }) => acls)
      .flatMap(({ user, entries }) => entries.map((entry) => ({ user, ...(entry as AclEntry) })));
  }

  /**
   * Adds actions to the entries of the given resources. An entry with the decision `Deny` denies.
   * @param options `replace` overwrites the entries of these resources instead
   * @throws MqError `PRECONDITION_FAILED` if a resource has an entry with another decision or other
   *   addresses; nothing is changed then
   */
  grant(
    user: string,
    entries: readonly AclEntryInput[],
    options: { readonly replace?: boolean } = {},
  ): Promise<MetadataChange> {
    return this.#change('ChangeAcl', { user, grant: entries, replace: options.replace });
  }

  /**
   * Removes actions or whole entries. A resource must be spelled as in its entry.
   * @throws MqError `NOT_FOUND` if the user has none of them
   */
  revoke(user: string, entries: readonly AclRevocation[]): Promise<MetadataChange> {
    return this.#change('ChangeAcl', { user, revoke: entries });
  }

  /**
   * Explains whether a user may perform actions on resources, whatever the access control mode is.
   * @param options `sourceIp` is the address of the user's client; default: that of this client
   */
  async check(
    user: string,
    requests: readonly Pick<AclEntry, 'resource' | 'actions'>[],
    options: { readonly sourceIp?: string } = {},
  ): Promise<AccessReport> {
    const response = await this.#call('CheckAccess', { user, requests, ...options });
    const checks = response.checks as readonly AccessCheck[];
    return { allowed: checks.every(({ allowed }) => allowed), checks };
  }

  /** Reports the progress of a rotation of the cluster secret, which re-encrypts all passwords. */
  async passwordKeys(): Promise<PasswordKeys> {
    const responses = (await callEveryReplica(this.#calls, 'GetPasswordKeys', {})).flat();
    const replicas = responses.flatMap(({ brokerGroup, nodeId, response }) =>
      response === null ? [] : [{ brokerGroup, nodeId, ...response }],
    );
    const warnings = describeFailures(responses);
    const isDone = replicas.every(
      ({ keyIds, needSecondSecret }) =>
        needSecondSecret === 0 && keyIds[0] === replicas[0]!.keyIds[0],
    );
    return { replicas, canRemoveSecondSecret: isDone && warnings.length === 0, warnings };
  }

  async #change<M extends ChangeMethod>(
    method: M,
    request: AdminRequest<M>,
  ): Promise<MetadataChange> {
    const { warnings } = await this.#call(method, request);
    return { warnings };
  }

  async #pages<M extends 'ListUsers' | 'ListAcls'>(
    method: M,
    request: AdminRequest<M>,
  ): Promise<AdminResponse<M>[]> {
    const pages: AdminResponse<M>[] = [];
    do pages.push(await this.#call(method, { ...request, cursor: pages.at(-1)?.nextCursor }));
    while (pages.at(-1)!.nextCursor !== '');
    return pages;
  }

  /** Calls the first broker group that has a leader. That leader informs the others. */
  async #call<M extends ResultMethod>(
    method: M,
    request: AdminRequest<M>,
  ): Promise<AdminResponse<M>> {
    let failure: unknown;
    for (const addresses of await this.#calls.entryPoints()) {
      try {
        const response = await this.#calls.unary(addresses, method, request, CHANGE_TIMEOUT_MS);
        const { result } = response;
        if (result?.code === statusCode.NOT_FOUND) throw new MqError('NOT_FOUND', result.message);
        checkResult(result);
        return response;
      } catch (error) {
        const { code } = error as MqError;
        if (code !== 'HA_NOT_AVAILABLE' && code !== 'REQUEST_TIMEOUT') throw error;
        failure = error;
      }
    }
    throw failure;
  }
}

function statusOf(enabled: boolean | undefined): string {
  if (enabled === undefined) return '';
  return enabled ? 'enable' : 'disable';
}
