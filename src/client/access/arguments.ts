// Validates the arguments of `kv.access`, and converts between its public types and the access model. Unknown
// fields are rejected, because a misspelled field must not widen a grant. No message repeats a secret.

import { fromByteString, toBytes, type ByteString } from '../../base/bytes.js';
import {
  accessLimits,
  userLimitNames,
  type Grant,
  type Role,
  type User,
  type UserLimits,
  type Verb,
} from '../../kv/access/model.js';
import { checkAccessName, checkRole, checkUser } from '../../kv/access/validation.js';
import * as check from '../arguments.js';
import type { BytesLike } from '../options.js';
import type { AccessGrant, AccessRoleDefinition, AccessUserDefinition } from './types.js';

export const selectionNames = ['key', 'prefix', 'start', 'end'] as const;

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Copies the known fields of an object. */
export function objectOf<Fields extends object>(
  given: Fields,
  known: readonly string[],
  what: string,
): Fields {
  if (given === null || typeof given !== 'object' || check.isArray(given)) {
    throw check.invalid(
      `${what} must be an object, not ${given === null ? 'null' : `a value of type ${typeof given}`}`,
    );
  }
  return check.fieldsOf(given, known, what, (name) =>
    check.invalid(
      `${what} has the unknown field ${JSON.stringify(name)}; its fields are ${known.join(', ')}`,
    ),
  );
}

export function listOf<Item>(given: readonly Item[] | undefined, what: string): readonly Item[] {
  if (given === undefined) return [];
  if (check.isArray(given)) return Array.from(given as readonly Item[]);
  throw check.invalid(`${what} must be an array, not ${check.describeArgument(given)}`);
}

export function nameOf(name: unknown, what: 'user' | 'role'): string {
  if (typeof name !== 'string')
    throw check.invalid(`a ${what} name must be text, not ${check.describeArgument(name)}`);
  checkAccessName(name, what);
  return name;
}

export function textOf(text: unknown, what: string): string {
  if (typeof text === 'string') return text;
  throw check.invalid(`${what} must be text, not a value of type ${typeof text}`);
}

export function passwordOf(password: unknown): Uint8Array {
  const bytes = toBytes(textOf(password, 'a password'));
  if (bytes.length >= 1 && bytes.length <= accessLimits.passwordBytesMax) return bytes;
  throw check.invalid(`a password must have 1 to ${accessLimits.passwordBytesMax} bytes`);
}

/** Validates a user definition. The caller has already rejected unknown fields. */
export function userOf(given: AccessUserDefinition): Omit<User, 'passwordHash'> {
  const name = nameOf(given.name, 'user');
  const roles = listOf(given.roles, `the roles of the user "${name}"`).map((role) => nameOf(role, 'role'));
  checkUser({ name, roles });
  return { name, roles, limits: limitsOf(given.limits, name) };
}

function limitsOf(given: AccessUserDefinition['limits'], user: string): UserLimits {
  if (given === undefined) return {};
  const entries = Object.entries(objectOf(given, userLimitNames, `the limits object of the user "${user}"`));
  return Object.fromEntries(
    entries.map(([name, value]) => [name, integerOf(value, `the limit ${name} of the user "${user}"`, 1)]),
  );
}

export function integerOf(
  value: unknown,
  what: string,
  min: number,
  max: number = Number.MAX_SAFE_INTEGER,
): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
  throw check.invalid(`${what} must be an integer ${min} .. ${max}, not ${check.describeArgument(value)}`);
}

export function roleOf(definition: AccessRoleDefinition): Role {
  const given = objectOf(definition, ['name', 'grants', 'verbs'], 'a role');
  const name = nameOf(given.name, 'role');
  const grants = listOf(given.grants, `the grants of the role "${name}"`).map((grant, position) =>
    grantOf(grant, `grant ${position + 1} of the role "${name}"`),
  );
  const verbs = listOf(given.verbs, `the verbs of the role "${name}"`).map(verbOf);
  const role = { name, grants, verbs: [...new Set(verbs)].sort() };
  checkRole(role);
  return role;
}

function verbOf(verb: unknown): Verb {
  if (verb === 'backup' || verb === 'operate') return verb;
  throw check.invalid(`a verb must be "backup" or "operate", not ${check.describeArgument(verb)}`);
}

function grantOf(grant: AccessGrant, what: string): Grant {
  const given = objectOf(grant, [...selectionNames, 'read', 'write'], what);
  const read = check.flagOf(given.read, `read in ${what}`);
  return { ...selectionOf(given, what), read, write: check.flagOf(given.write, `write in ${what}`) };
}

/** Validates the keys that a grant or an `explain` call selects. */
export function selectionOf(
  { key, prefix, start, end }: AccessGrant,
  what: string,
): Omit<Grant, 'read' | 'write'> {
  const forms = [key, prefix, start].filter((one) => one !== undefined).length;
  if (forms !== 1 || (end !== undefined && start === undefined)) {
    throw check.invalid(`${what} must have exactly one of key, prefix, or start with an optional end`);
  }
  if (key !== undefined)
    return { form: 'key', start: check.keyOf(key, `the key of ${what}`), end: undefined };
  if (prefix !== undefined)
    return { form: 'prefix', start: check.boundOf(prefix, `the prefix of ${what}`), end: undefined };
  return {
    form: 'range',
    start: check.boundOf(start, `the start of ${what}`),
    end: end === undefined ? undefined : check.boundOf(end, `the end of ${what}`),
  };
}

export function publicGrantOf({ form, start, end, read, write }: Grant): AccessGrant {
  const keys = { [form === 'range' ? 'start' : form]: publicBoundOf(start) };
  return { ...keys, ...(end === undefined ? {} : { end: publicBoundOf(end) }), read, write };
}

function publicBoundOf(bound: ByteString): BytesLike {
  const bytes = Uint8Array.from(fromByteString(bound));
  try {
    return utf8.decode(bytes);
  } catch {
    return bytes;
  }
}
