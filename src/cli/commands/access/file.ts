// The file of `kvorum access export`, `apply` and `start --initial-access`: all users and roles as YAML or JSON, without secrets. A
// mistake in it must never widen a grant, so an empty or cut-off bound is an error.

import { Document, isAlias, isMap, isNode, isPair, isScalar, isSeq, visit } from 'yaml';
import { parseRole, parseUser, checkObject, checkInteger } from '../../../client/access/arguments.js';
import { parseTokenHashes, type InitialAccess } from '../../../client/access/initial.js';
import { checkList } from '../../../client/arguments.js';
import { parseDefinitions } from '../../../client/access/difference.js';
import {
  KvorumError,
  type AccessDefinitions,
  type AccessRoleDefinition,
  type AccessTable,
} from '../../../client/index.js';
import { quotingAdvice, valueLikeCommentPattern } from '../../terminal/transaction-yaml.js';
import { findOffset, parseYamlFile, toPlainValue, type YamlPath, type YamlFile } from '../../terminal/yaml-file.js';
import { rangeFieldNames, grantToJson } from './grants.js';

export interface AccessFile extends InitialAccess {
  /** The version of the table that the file was exported from. */
  readonly version: number | undefined;
}

const textFields = new Set<unknown>(['name', ...rangeFieldNames]);

/** Omits empty fields. */
export function tableToJson({ version, roles, users }: AccessTable): Record<string, unknown> {
  return {
    version,
    roles: roles.map(({ name, grants, verbs }) => withoutEmptyFields({ name, grants: grants.map(grantToJson), verbs })),
    users: users.map(({ name, roles: own, limits }) => withoutEmptyFields({ name, roles: own, limits })),
  };
}

function withoutEmptyFields(fields: Record<string, string | object>): Record<string, unknown> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => Object.keys(value).length > 0));
}

/** Each grant, and each list of names, takes one line. */
export function tableToYaml(table: AccessTable): string {
  const document = new Document(tableToJson(table), { aliasDuplicateObjects: false });
  visit(document, {
    Pair(_key, { key, value }) {
      if (!isSeq(value)) return;
      if (value.items.every(isScalar)) value.flow = true;
      if (isScalar(key) && key.value === 'grants') for (const grant of value.items) if (isMap(grant)) grant.flow = true;
    },
  });
  return document.toString({ lineWidth: 0 });
}

/** `name` is the file name for error messages. Throws `UsageError`. */
export function parseAccessFile(bytes: Uint8Array, name: string): AccessFile {
  const file = parseYamlFile(bytes, name);
  preserveScalarText(file);
  const at = <T>(path: YamlPath, read: () => T): T => {
    try {
      return read();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return file.reject(findOffset(file.document, path), error.message);
    }
  };
  const given = at([], () =>
    checkObject(toPlainValue(file) as Partial<AccessFile>, ['version', 'roles', 'users'], 'the file'),
  );
  for (const section of ['roles', 'users'] as const) {
    if (Array.isArray(given[section])) continue;
    const message = `the file must have a list of ${section}; to remove them all, write "${section}: []"`;
    file.reject(findOffset(file.document, [section]), message);
  }
  const roles = checkList(given.roles, 'roles').map((role, index) => at(['roles', index], () => parseFileRole(role)));
  const users = checkList(given.users, 'users').map((user, index) => at(['users', index], () => parseFileUser(user)));
  at([], () => parseDefinitions(withoutTokenHashes({ roles, users })));
  const version = at(['version'], () =>
    given.version === undefined ? undefined : checkInteger(given.version, 'version', 0),
  );
  return { version, roles, users };
}

function parseFileRole(given: AccessRoleDefinition): AccessRoleDefinition {
  const { name, grants, verbs } = checkObject(given, ['name', 'grants', 'verbs'], 'a role');
  const role = { name, grants: checkList(grants ?? [], 'grants').map(decodeBase64KeyFields), verbs: verbs ?? [] };
  parseRole(role);
  return role;
}

/** Only a cluster that starts closed takes tokens from the file. */
export function withoutTokenHashes({ roles, users }: InitialAccess): AccessDefinitions {
  return { roles, users: users.map(({ tokenHashes: _hashes, ...user }) => user) };
}

function parseFileUser(given: AccessFile['users'][number]): AccessFile['users'][number] {
  const { name, roles, limits, tokenHashes } = checkObject(given, ['name', 'roles', 'limits', 'tokenHashes'], 'a user');
  const user = { name, roles: roles ?? [], limits: limits ?? {} };
  parseUser(user);
  parseTokenHashes(name, tokenHashes, 0);
  return tokenHashes === undefined ? user : { ...user, tokenHashes };
}

/** Replaces a field such as `prefixBase64` with `prefix`. */
function decodeBase64KeyFields<Grant>(grant: Grant): Grant {
  if (typeof grant !== 'object' || grant === null || Array.isArray(grant)) return grant;
  const entries = Object.entries(grant).map(([field, value]: [string, unknown]) => {
    const bound = rangeFieldNames.find((each) => field === `${each}Base64` && !(each in grant));
    if (bound === undefined) return [field, value];
    const bytes = Buffer.from(String(value), 'base64');
    if (bytes.toString('base64') === value) return [bound, bytes];
    throw new KvorumError('INVALID_ARGUMENT', `${field} must be base64 with padding`);
  });
  return Object.fromEntries(entries) as Grant;
}

/** Keeps names and bounds such as `007` or `true` as text. */
function preserveScalarText({ document, reject }: YamlFile): void {
  const keep = (given: unknown, field: string, offset: number): void => {
    const node = isAlias(given) ? given.resolve(document) : given;
    if (node === null || (isScalar(node) && node.value === null))
      reject(offset, `${field} is empty, null or only a # comment; ${quotingAdvice}`);
    if (!isScalar(node)) return;
    if (node.type === 'PLAIN' && valueLikeCommentPattern.test(node.comment ?? ''))
      reject(offset, `${field} would end before the #, which YAML reads as a comment; ${quotingAdvice}`);
    if (typeof node.value === 'number' || typeof node.value === 'boolean') node.value = node.source;
  };
  visit(document, {
    Pair(_key, { key, value }, ancestors) {
      if (!isScalar(key)) return;
      const [field, offset] = [String(key.value), key.range?.[0] ?? 0];
      if (textFields.has(field.replace(/Base64$/, ''))) keep(value, field, offset);
      if (field !== 'roles' || !isSeq(value) || !ancestors.some(isPair)) return;
      for (const role of value.items) keep(role, 'a role', isNode(role) ? (role.range?.[0] ?? offset) : offset);
    },
  });
}
