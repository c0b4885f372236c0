// Implements `kv.access`, the client's API for users, roles and tokens. Changes are ordinary writes, so each
// is applied once however often it is retried. Tokens are generated and passwords hashed here, and only their
// hashes enter the Raft log.

import { prefixEnd, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { hashPassword, saltBytes } from '../../certificates/passwords.js';
import { mintToken, parseTokenId } from '../../certificates/tokens.js';
import { principalToUserName, type AccessChange, type Role } from '../../kv/access/model.js';
import { checkAccessChange } from '../../kv/access/validation.js';
import { kvLimits, type ChangeAccessOperation, type KeySpan } from '../../kv/commands.js';
import type { AccessPage } from '../../wire/clients/responses.js';
import { changeAccessCodec } from '../../wire/commands/access.js';
import * as check from '../arguments.js';
import { withCallContext } from '../calls/call-errors.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientClock } from '../runtime/clock-types.js';
import type { EngineRead, EngineRequest, EngineResponses, RequestKind } from '../engine/requests.js';
import type { Requester } from '../history/calls.js';
import type { CallOptions } from '../options.js';
import { readFieldsAtRevision } from '../keys/read-requests.js';
import { timeLeftMs } from '../calls/wait-scope.js';
import * as given from './arguments.js';
import { diffDefinitions, parseDefinitions } from './difference.js';
import type {
  Access,
  AccessChangeOptions,
  AccessDefinitions,
  AccessExplanation,
  AccessIdentity,
  AccessQuestion,
  AccessRole,
  AccessRoleDefinition,
  AccessTable,
  AccessToken,
  AccessUnknownCaller,
  AccessUser,
  AccessUserDefinition,
  AccessVersion,
  CreateTokenOptions,
  ListTokensOptions,
  NewToken,
  RevokeTokenOptions,
} from './types.js';

/** One public call. Its requests share a deadline. */
interface AccessCall<Options = AccessChangeOptions> {
  readonly name: string;
  readonly options: Options;
  readonly deadlineMs: number;
}

type AccessListing = Pick<AccessPage, 'version' | 'isEnabled' | 'users' | 'roles' | 'tokens'>;

const tokenTtlMsMin = 1_000;
/** A hundred years. */
const tokenTtlMsMax = 3_155_760_000_000;

/** A registered symbol, so that the kit also works with a client from another copy of the package. */
const nodeWallMsSymbol = Symbol.for('kvorum.nodeWallMs');

/** Reads the wall clock of the node that serves linearizable reads. It needs no rights. */
export function readNodeWallMs(access: Access): Promise<number> {
  return (access as AccessClient)[nodeWallMsSymbol]();
}

/** For a client whose wall clock counts from `epochMs` on the nodes' clocks, as in `kvorum/testing`. */
export function setWallClockEpoch(access: Access, epochMs: number): void {
  const read = (access as AccessClient)[nodeWallMsSymbol].bind(access);
  Object.defineProperty(access, nodeWallMsSymbol, { value: async () => (await read()) - epochMs, configurable: true });
}

export class AccessClient implements Access {
  readonly #requester: Pick<Requester, 'call' | 'timeoutMs'>;
  readonly #clock: ClientClock;

  constructor(requester: Pick<Requester, 'call' | 'timeoutMs'>, clock: ClientClock) {
    this.#requester = requester;
    this.#clock = clock;
  }

  async enable(options?: AccessChangeOptions): Promise<AccessVersion> {
    return this.#commitChanges(this.#beginChange('enable', options), [{ kind: 'enable' }]);
  }

  async disable(options?: AccessChangeOptions): Promise<AccessVersion> {
    return this.#commitChanges(this.#beginChange('disable', options), [{ kind: 'disable' }]);
  }

  async putUser(
    user: AccessUserDefinition & { readonly password?: string | undefined },
    options?: AccessChangeOptions,
  ): Promise<AccessVersion> {
    const call = this.#beginChange('putUser', options);
    const fields = given.checkObject(user, ['name', 'roles', 'limits', 'password', 'hasPassword'], 'a user');
    const put = { kind: 'putUser', ...given.parseUser(fields) } as const;
    if (fields.password === undefined) return this.#commitChanges(call, [put]);
    const passwordHash = await this.#hashPassword(fields.password);
    return this.#commitChanges(call, [put, { kind: 'setPassword', name: put.name, passwordHash }]);
  }

  async removeUser(name: string, options?: AccessChangeOptions): Promise<AccessVersion> {
    const change = { kind: 'removeUser', name: given.checkName(name, 'user') } as const;
    return this.#commitChanges(this.#beginChange('removeUser', options), [change]);
  }

  async setPassword(name: string, password: string | null, options?: AccessChangeOptions): Promise<AccessVersion> {
    const call = this.#beginChange('setPassword', options);
    given.checkName(name, 'user');
    const passwordHash = password === null ? undefined : await this.#hashPassword(password);
    return this.#commitChanges(call, [{ kind: 'setPassword', name, passwordHash }]);
  }

  async users(options?: CallOptions): Promise<readonly AccessUser[]> {
    return (await this.#listAllPages(this.#beginCall('users', options), ['users'])).users;
  }

  async putRole(role: AccessRoleDefinition, options?: AccessChangeOptions): Promise<AccessVersion> {
    return this.#commitChanges(this.#beginChange('putRole', options), [{ kind: 'putRole', ...given.parseRole(role) }]);
  }

  async removeRole(name: string, options?: AccessChangeOptions): Promise<AccessVersion> {
    const change = { kind: 'removeRole', name: given.checkName(name, 'role') } as const;
    return this.#commitChanges(this.#beginChange('removeRole', options), [change]);
  }

  async roles(options?: CallOptions): Promise<readonly AccessRole[]> {
    return (await this.#listAllPages(this.#beginCall('roles', options), ['roles'])).roles.map(toPublicRole);
  }

  async createToken(user: string, options?: CreateTokenOptions): Promise<NewToken> {
    const call = this.#beginCall('createToken', options, ['ttlMs', 'note']);
    const { ttlMs, note = '' } = call.options;
    if (ttlMs !== undefined) given.checkInteger(ttlMs, 'ttlMs', tokenTtlMsMin, tokenTtlMsMax);
    const { text, id, sha256 } = mintToken({ bytes: (length) => this.#clock.randomBytes(length) });
    const names = { id, user: given.checkName(user, 'user'), note: given.checkText(note, 'note') };
    // Take the time from a node. Nodes check the expiry, so the expiry must not depend on this machine's
    // clock.
    const { wallTimeMs: createdMs } = await this.#send<'whoami'>(call, { kind: 'whoami', ...readFieldsAtRevision(0) });
    const expiresMs = ttlMs === undefined ? undefined : createdMs + ttlMs;
    const token = { ...names, sha256, createdMs, expiresMs: expiresMs ?? 0, isLogin: false };
    await this.#commitChanges(call, [{ kind: 'createToken', token }]);
    return { token: text, id, user, expiresMs };
  }

  async revokeToken(id: string, options?: RevokeTokenOptions): Promise<void> {
    const change = { kind: 'revokeToken', id: given.checkText(id, 'a token id') } as const;
    await this.#commitChanges(this.#beginCall('revokeToken', options, ['force']), [change]);
  }

  async tokens(options?: ListTokensOptions): Promise<readonly AccessToken[]> {
    const call = this.#beginCall('tokens', options, ['user']);
    const { user } = call.options;
    const { tokens } = await this.#listAllPages(
      call,
      ['tokens'],
      user === undefined ? user : given.checkName(user, 'user'),
    );
    return tokens.map((token) => ({ ...token, expiresMs: optionalExpiryMs(token) }));
  }

  async login(user: string, password: string, options?: CallOptions): Promise<NewToken> {
    const call = this.#beginCall('login', options);
    const credentials = { user: given.checkName(user, 'user'), password: given.checkPassword(password) };
    const { token, expiresMs } = await this.#send<'login'>(call, { kind: 'login', ...credentials });
    return { token, id: parseTokenId(token) ?? '', user, expiresMs };
  }

  async logout(id: string, options?: CallOptions): Promise<void> {
    await this.#commitChanges(this.#beginCall('logout', options), [
      { kind: 'logout', id: given.checkText(id, 'a token id') },
    ]);
  }

  async explain(question: AccessQuestion, options?: CallOptions): Promise<AccessExplanation> {
    const call = this.#beginCall('explain', options);
    const fields = given.checkObject(question, ['user', 'right', ...given.selectionNames], 'the question');
    const user = fields.user === undefined ? undefined : given.checkName(fields.user, 'user');
    const request = {
      kind: 'explainAccess',
      user,
      right: fields.right,
      ...parseKeySpanToExplain(fields),
      ...readFieldsAtRevision(0),
    } as const;
    const { isAllowed, reason, roles, grants } = await this.#send<'explainAccess'>(call, request);
    return {
      isAllowed,
      reason,
      roles,
      grants: grants.map((grant) => ({ role: grant.role, ...given.toPublicGrant(grant) })),
    };
  }

  async whoami(options?: CallOptions): Promise<AccessIdentity> {
    const found = await this.#send<'whoami'>(this.#beginCall('whoami', options), {
      kind: 'whoami',
      ...readFieldsAtRevision(0),
    });
    const { isEnabled, principal, user, exists, roles, tokenId } = found;
    return { isEnabled, principal, user, exists, roles, tokenId, expiresMs: optionalExpiryMs(found) };
  }

  async [nodeWallMsSymbol](): Promise<number> {
    const call = this.#beginCall('whoami', undefined);
    return (await this.#send<'whoami'>(call, { kind: 'whoami', ...readFieldsAtRevision(0) })).wallTimeMs;
  }

  async unknownCallers(options?: CallOptions): Promise<readonly AccessUnknownCaller[]> {
    const { callers } = await this.#send<'listAccess'>(this.#beginCall('unknownCallers', options), {
      kind: 'listAccess',
      section: 'callers',
      after: undefined,
      user: undefined,
      ...readFieldsAtRevision(0),
    });
    return callers.map(({ principal, idleMs }) => ({ principal, user: principalToUserName(principal), idleMs }));
  }

  async table(options?: CallOptions): Promise<AccessTable> {
    const { version, isEnabled, users, roles } = await this.#listAllPages(this.#beginCall('table', options), [
      'users',
      'roles',
    ]);
    return { version, isEnabled, users, roles: roles.map(toPublicRole) };
  }

  async replace(definitions: AccessDefinitions, options?: AccessChangeOptions): Promise<AccessVersion> {
    const call = this.#beginChange('replace', options);
    const wanted = parseDefinitions(definitions);
    const current = await this.#listAllPages(call, ['users', 'roles']);
    const { ifVersion = current.version } = call.options;
    if (ifVersion !== current.version) throw conflictError(call, ifVersion, current.version);
    const changes = diffDefinitions(current, wanted);
    return changes.length === 0
      ? { version: ifVersion }
      : this.#commitChanges({ ...call, options: { ...call.options, ifVersion } }, changes);
  }

  #beginCall<Options extends CallOptions>(
    name: string,
    options: Options | undefined,
    extra: readonly string[] = [],
  ): AccessCall<Partial<Options>> {
    const known = ['timeoutMs', 'signal', ...extra];
    const fields: Partial<Options> =
      options === undefined ? {} : given.checkObject(options, known, `the options object of ${name}`);
    const deadlineMs = this.#clock.nowMs() + check.checkTimeout(fields.timeoutMs, this.#requester.timeoutMs);
    return { name: `access.${name}`, options: fields, deadlineMs };
  }

  #beginChange(name: string, options: AccessChangeOptions | undefined): AccessCall {
    const call = this.#beginCall(name, options, ['ifVersion', 'force']);
    if (call.options.ifVersion !== undefined) given.checkInteger(call.options.ifVersion, 'ifVersion', 0);
    return call;
  }

  async #send<Kind extends RequestKind>(
    { name, options, deadlineMs }: AccessCall,
    request: EngineRequest & { readonly kind: Kind },
  ): Promise<EngineResponses[Kind]> {
    const timeoutMs = timeLeftMs(deadlineMs, this.#clock.nowMs());
    const response = await this.#requester.call<Kind>(request, { timeoutMs, signal: options.signal });
    if (response instanceof KvorumError) throw withCallContext(response, request, name);
    return response;
  }

  async #commitChanges(call: AccessCall, changes: readonly AccessChange[]): Promise<AccessVersion> {
    changes.forEach(checkAccessChange);
    const { ifVersion, force = false } = call.options;
    if (typeof force !== 'boolean')
      throw check.invalidArgumentError(`force must be true or false, not ${check.describeArgument(force)}`);
    const operation: ChangeAccessOperation = {
      kind: 'changeAccess',
      changes,
      ...(ifVersion === undefined ? {} : { ifVersion }),
      ...(force && { force }),
    };
    const bytes = changeAccessCodec.sizeBytes(operation);
    if (bytes > kvLimits.transactionBytesMax) {
      const message = `${call.name}: the changes have ${bytes} bytes, and the limit is ${kvLimits.transactionBytesMax}; change fewer roles at a time`;
      throw new KvorumError('TOO_LARGE', message);
    }
    const { code, count: version } = await this.#send<'write'>(call, { kind: 'write', operation });
    if (code === 'CONFLICT') throw conflictError(call, ifVersion, version);
    return { version };
  }

  /** Reads all pages of the sections. Users and roles are read again if the table changes in between. */
  async #listAllPages(
    call: AccessCall,
    sections: readonly EngineRead<'listAccess'>['section'][],
    user?: string,
  ): Promise<AccessListing> {
    for (;;) {
      const pages: AccessPage[] = [];
      for (const section of sections) {
        let page: AccessPage | undefined;
        do {
          const after = page?.users.at(-1)?.name ?? page?.roles.at(-1)?.name ?? page?.tokens.at(-1)?.id;
          page = await this.#send<'listAccess'>(call, {
            kind: 'listAccess',
            section,
            after,
            user,
            ...readFieldsAtRevision(0),
          });
          pages.push(page);
        } while (page.more);
      }
      const { version = 0, isEnabled = false } = pages[0] ?? {};
      if (sections.includes('tokens') || pages.every((page) => page.version === version)) {
        const users = pages.flatMap((page) => page.users);
        const roles = pages.flatMap((page) => page.roles);
        return { version, isEnabled, users, roles, tokens: pages.flatMap((page) => page.tokens) };
      }
      if (this.#clock.nowMs() >= call.deadlineMs) {
        throw new KvorumError(
          'TIMEOUT',
          `${call.name}: the access table changed during every attempt to read it; retry`,
        );
      }
    }
  }

  #hashPassword(password: unknown): Promise<ByteString> {
    return hashPassword(given.checkPassword(password), this.#clock.randomBytes(saltBytes));
  }
}

rejectExtraArguments(AccessClient.prototype, {
  enable: 1,
  disable: 1,
  putUser: 2,
  removeUser: 2,
  setPassword: 3,
  users: 1,
  putRole: 2,
  removeRole: 2,
  roles: 1,
  createToken: 2,
  revokeToken: 2,
  tokens: 1,
  login: 3,
  logout: 2,
  explain: 2,
  whoami: 1,
  unknownCallers: 1,
  table: 1,
  replace: 2,
});

function toPublicRole({ name, grants, verbs }: Role): AccessRole {
  return { name, grants: grants.map(given.toPublicGrant), verbs };
}

function optionalExpiryMs({ expiresMs }: { readonly expiresMs: number }): number | undefined {
  return expiresMs === 0 ? undefined : expiresMs;
}

function parseKeySpanToExplain(question: AccessQuestion): KeySpan {
  const { right } = question;
  if (right === 'backup' || right === 'operate') return { start: '', end: undefined };
  if (right !== 'read' && right !== 'write') {
    throw check.invalidArgumentError(
      `right must be "read", "write", "backup" or "operate", not ${check.describeArgument(right)}`,
    );
  }
  const { form, start, end } = given.parseKeySelection(question, 'the question');
  if (form === 'range') return { start, end };
  return { start, end: form === 'key' ? `${start}\0` : prefixEnd(start) };
}

function conflictError({ name }: AccessCall, expected: number | undefined, version: number): KvorumError {
  const message = `${name}: the access table is at version ${version}, not ${expected}; nothing was changed, so read it again`;
  return new KvorumError('CONFLICT', message, { details: { operation: name, version } });
}
