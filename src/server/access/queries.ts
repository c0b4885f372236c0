// Builds the responses that read the access table: its pages, `whoami` and `explainAccess`.

import { assertNever } from '../../base/assert.js';
import { overlaps, coveredSpans } from '../../kv/access/intervals.js';
import {
  rootRole,
  principalToUserName,
  type AccessView,
  type User,
  idempotencyRecordSpan,
} from '../../kv/access/model.js';
import { explainedGrantsMax, listedCallersMax, type CallerSummary } from '../../wire/clients/access.js';
import type { ExplainAccessRequest, ListAccessRequest, WhoamiRequest } from '../../wire/clients/requests.js';
import type { AccessExplanation, AccessPage, IdentityResponse } from '../../wire/clients/responses.js';
import { wireLimits } from '../../wire/limits.js';
import type { AccessQuery, AccessQueryResponse } from '../api/access-checks.js';
import type { Principal } from '../api/caller.js';
import type { AuthorizerOptions } from './authorizer.js';
import { describeSpan, findMissingRight } from './denials.js';
import type { Rights } from './rights.js';

type AccessTableView = AuthorizerOptions['table'];

/**
 * The size that each encoded value is assumed to add to a page. With this estimate, a page within the byte
 * limit also stays within the wire limit on the number of values.
 */
const encodedValueEstimateBytes = 32;

export function buildAccessResponse(
  table: AccessTableView,
  frame: AccessQuery,
  principal: Principal,
  wallTimeMs: number,
  callers: () => CallerSummary[],
): AccessQueryResponse {
  switch (frame.kind) {
    case 'listAccess':
      return buildPage(table, frame, callers);
    case 'explainAccess':
      return { kind: 'accessExplained', requestId: frame.requestId, ...explainAccess(table, frame, principal) };
    case 'whoami':
      return { ...describeIdentity(table, frame, principal), wallTimeMs };
    default:
      return assertNever(frame);
  }
}

function buildPage(
  table: AccessTableView,
  { requestId, section, after, user }: ListAccessRequest,
  callers: () => CallerSummary[],
): AccessPage {
  const { version, isEnabled } = table.state;
  const empty = {
    kind: 'accessPage',
    requestId,
    version,
    isEnabled,
    users: [],
    roles: [],
    tokens: [],
    callers: [],
  } as const;
  switch (section) {
    case 'users': {
      const { items, more } = takePage(
        table.users,
        after,
        ({ roles }) => (12 + 3 * roles.length) * encodedValueEstimateBytes,
      );
      const users = items.map(({ passwordHash, ...rest }) => ({
        ...rest,
        hasPassword: passwordHash !== undefined,
      }));
      return { ...empty, users, more };
    }
    case 'roles': {
      const { items, more } = takePage(table.roles, after, ({ grants }) =>
        grants.reduce(
          (sum, { start, end = '' }) => sum + 5 * encodedValueEstimateBytes + start.length + end.length,
          8 * encodedValueEstimateBytes,
        ),
      );
      return { ...empty, roles: items, more };
    }
    case 'tokens': {
      const ofUser = user === undefined ? table.tokens : [...table.tokens].filter(([, one]) => one.user === user);
      const { items, more } = takePage(ofUser, after, ({ note }) => 8 * encodedValueEstimateBytes + note.length);
      const tokens = items.map(({ sha256: _sha256, ...rest }) => rest);
      return { ...empty, tokens, more };
    }
    case 'callers': {
      // The node's own principals have permissions without being users.
      const unknown = callers().filter(
        ({ principal }) =>
          !table.users.has(principalToUserName(principal) ?? '') &&
          table.permissions.forPrincipal(principal) === undefined,
      );
      return { ...empty, callers: unknown.slice(0, listedCallersMax), more: false };
    }
    default:
      return assertNever(section);
  }
}

/** The items after the name `after`, in order: as many as fit a page, and at least one. */
function takePage<T>(
  byName: Iterable<readonly [string, T]>,
  after: string | undefined,
  writeSize: (item: T) => number,
): { items: T[]; more: boolean } {
  const rest = [...byName].filter(([name]) => after === undefined || name > after);
  rest.sort(([a], [b]) => (a < b ? -1 : 1));
  const items: T[] = [];
  let bytes = 0;
  for (const [, item] of rest) {
    bytes += writeSize(item);
    if (items.length > 0 && bytes > wireLimits.pageBytesMax) break;
    items.push(item);
  }
  return { items, more: items.length < rest.length };
}

function describeIdentity(
  table: AccessView,
  { requestId }: WhoamiRequest,
  principal: Principal,
): Omit<IdentityResponse, 'wallTimeMs'> {
  const { name, tokenId } = principal;
  const user = principalToUserName(name);
  const found = table.users.get(user ?? '');
  return {
    kind: 'identity',
    requestId,
    isEnabled: table.state.isEnabled,
    principal: name,
    user,
    exists: found !== undefined,
    roles: found?.roles ?? [],
    tokenId,
    expiresMs: (principal.jwt ?? table.tokens.get(tokenId ?? ''))?.expiresMs ?? 0,
  };
}

type Explanation = Omit<AccessExplanation, 'kind' | 'requestId'>;

/** Explains what the table decides while access control is on, even if it is off now. */
function explainAccess(table: AccessTableView, frame: ExplainAccessRequest, principal: Principal): Explanation {
  const name = frame.user ?? principalToUserName(principal.name) ?? principal.name;
  const user = table.users.get(name);
  const nothing = { roles: [], grants: [] };
  if (user === undefined) return { isAllowed: false, reason: `the user "${name}" does not exist`, ...nothing };
  const { right, start, end } = frame;
  const isOnKeys = right === 'read' || right === 'write';
  const rights: Rights = isOnKeys
    ? { operation: right, privilege: 'user', keys: [{ right, start, end }] }
    : { operation: 'the request', privilege: right, keys: [] };
  const denial = findMissingRight(table.permissions.forUser(user), rights);
  if (denial !== undefined) return { isAllowed: false, reason: denial.message, ...nothing };
  if (user.roles.includes(rootRole)) {
    return {
      isAllowed: true,
      reason: `the role "${rootRole}" allows everything`,
      roles: [rootRole],
      grants: [],
    };
  }
  if (isOnKeys) return explainGrants(table, user, frame, right);
  const roles = user.roles.filter((role) => table.roles.get(role)?.verbs.includes(right));
  return { isAllowed: true, reason: `the role "${roles[0]}" has the verb "${right}"`, roles, grants: [] };
}

function explainGrants(
  table: AccessView,
  user: User,
  span: ExplainAccessRequest,
  right: 'read' | 'write',
): Explanation {
  const all = user.roles.flatMap((role) =>
    (table.roles.get(role)?.grants ?? [])
      .filter((grant) => grant[right] && coveredSpans(grant).some((covered) => overlaps(covered, span)))
      .map((grant) => ({ role, ...grant })),
  );
  const grants = all.slice(0, explainedGrantsMax);
  const [first] = grants;
  const [covered] = first === undefined ? [] : coveredSpans(first).filter((one) => overlaps(one, span));
  const others = all.length > 1 ? `; ${all.length} grants apply in all` : '';
  const reason =
    first === undefined || covered === undefined
      ? `no grant is needed for an empty range or for ${describeSpan(idempotencyRecordSpan(user.name))}`
      : `the role "${first.role}" grants ${right} access to ${describeSpan(covered)}${others}`;
  return { isAllowed: true, reason, roles: [...new Set(all.map(({ role }) => role))], grants };
}
