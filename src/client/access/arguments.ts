// Validates the arguments of `kv.access`, and converts between its public types and the access model. Unknown
// fields are rejected, because a misspelled field must not widen a grant. No message repeats a secret.

import { fromByteString, toBytes, type ByteString } from '../../base/bytes.js';
import type { KvorumError } from '../../base/errors.js';
import {
  accessLimits,
  userLimitNames,
  type Grant,
  type Role,
  type User,
  type UserLimits,
  type AdminVerb,
} from '../../kv/access/model.js';
import { checkAccessName, checkRole, checkUser } from '../../kv/access/validation.js';
import * as check from '../arguments.js';
import { rejectUndefinedInAccess } from '../calls/undefined-fields.js';
import type { BytesLike } from '../options.js';
import type { AccessGrant, AccessRoleDefinition, AccessUserDefinition } from './types.js';

export const selectionNames = ['key', 'prefix', 'start', 'end'] as const;

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Copies the known fields of an object. */
export function checkObject<Fields extends object>(given: Fields, known: readonly string[], what: string): Fields {
  if (given === null || typeof given !== 'object' || check.isArray(given)) {
    throw check.invalidArgumentError(
      `${what} must be an object, not ${given === null ? 'null' : `a value of type ${typeof given}`}`,
    );
  }
  const unknownFieldError = (name: string): KvorumError =>
    check.invalidArgumentError(
      `${what} has the unknown field ${JSON.stringify(name)}; its fields are ${known.join(', ')}`,
    );
  return check.checkFields(given, known, what, unknownFieldError, rejectUndefinedInAccess);
}

export function checkName(name: unknown, what: 'user' | 'role'): string {
  if (typeof name !== 'string')
    throw check.invalidArgumentError(`a ${what} name must be text, not ${check.describeArgument(name)}`);
  checkAccessName(name, what);
  return name;
}

export function checkText(text: unknown, what: string): string {
  if (typeof text === 'string') return text;
  throw check.invalidArgumentError(`${what} must be text, not a value of type ${typeof text}`);
}

export function checkPassword(password: unknown): Uint8Array {
  const bytes = toBytes(checkText(password, 'a password'));
  if (bytes.length >= 1 && bytes.length <= accessLimits.passwordBytesMax) return bytes;
  throw check.invalidArgumentError(`a password must have 1 to ${accessLimits.passwordBytesMax} bytes`);
}

/** Validates a user definition. The caller has already rejected unknown fields. */
export function parseUser(given: AccessUserDefinition): Omit<User, 'passwordHash'> {
  const name = checkName(given.name, 'user');
  const roles = check.checkList(given.roles, `the roles of the user "${name}"`).map((role) => checkName(role, 'role'));
  checkUser({ name, roles });
  return { name, roles, limits: parseUserLimits(given.limits, name) };
}

function parseUserLimits(given: AccessUserDefinition['limits'], user: string): UserLimits {
  if (given === undefined) return {};
  const entries = Object.entries(checkObject(given, userLimitNames, `the limits object of the user "${user}"`));
  return Object.fromEntries(
    entries.map(([name, value]) => [name, checkInteger(value, `the limit ${name} of the user "${user}"`, 1)]),
  );
}

export function checkInteger(value: unknown, what: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
  throw check.invalidArgumentError(`${what} must be an integer ${min} .. ${max}, not ${check.describeArgument(value)}`);
}

export function parseRole(definition: AccessRoleDefinition): Role {
  const given = checkObject(definition, ['name', 'grants', 'verbs'], 'a role');
  const name = checkName(given.name, 'role');
  const grants = check
    .checkList(given.grants, `the grants of the role "${name}"`)
    .map((grant, position) => parseGrant(grant, `grant ${position + 1} of the role "${name}"`));
  const verbs = check.checkList(given.verbs, `the verbs of the role "${name}"`).map(checkVerb);
  const role = { name, grants, verbs: [...new Set(verbs)].sort() };
  checkRole(role);
  return role;
}

function checkVerb(verb: unknown): AdminVerb {
  if (verb === 'backup' || verb === 'operate') return verb;
  throw check.invalidArgumentError(`a verb must be "backup" or "operate", not ${check.describeArgument(verb)}`);
}

function parseGrant(grant: AccessGrant, what: string): Grant {
  const given = checkObject(grant, [...selectionNames, 'read', 'write'], what);
  const read = check.checkBooleanOption(given.read, `read in ${what}`);
  return { ...parseKeySelection(given, what), read, write: check.checkBooleanOption(given.write, `write in ${what}`) };
}

/** Validates the keys that a grant or an `explain` call selects. */
export function parseKeySelection(
  { key, prefix, start, end }: AccessGrant,
  what: string,
): Omit<Grant, 'read' | 'write'> {
  const forms = [key, prefix, start].filter((one) => one !== undefined).length;
  if (forms !== 1 || (end !== undefined && start === undefined)) {
    throw check.invalidArgumentError(`${what} must have exactly one of key, prefix, or start with an optional end`);
  }
  if (key !== undefined) return { form: 'key', start: check.checkKey(key, `the key of ${what}`), end: undefined };
  if (prefix !== undefined)
    return { form: 'prefix', start: check.checkRangeBound(prefix, `the prefix of ${what}`), end: undefined };
  return {
    form: 'range',
    start: check.checkRangeBound(start, `the start of ${what}`),
    end: end === undefined ? undefined : check.checkRangeBound(end, `the end of ${what}`),
  };
}

export function toPublicGrant({ form, start, end, read, write }: Grant): AccessGrant {
  const keys = { [form === 'range' ? 'start' : form]: toPublicBound(start) };
  return { ...keys, ...(end === undefined ? {} : { end: toPublicBound(end) }), read, write };
}

function toPublicBound(bound: ByteString): BytesLike {
  const bytes = Uint8Array.from(fromByteString(bound));
  try {
    return utf8.decode(bytes);
  } catch {
    return bytes;
  }
}
