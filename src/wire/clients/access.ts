// The fields of the frames that read the access table (users, roles and tokens). No field carries a password
// hash or a token hash.

import { accessLimits, userLimitNames, type Grant, type Role, type UserLimits } from '../../kv/access/model.js';
import { kvLimits } from '../../kv/commands.js';
import {
  arrayField,
  ascii,
  boolean,
  count,
  enumField,
  hex,
  rowListField,
  optional,
  rangeBound,
  defineRow,
  text,
  type FieldCodec,
  type FieldValues,
} from '../fields.js';

/** The name of a user or role. */
export const accessNameField: FieldCodec<string> = ascii(accessLimits.nameLengthMax);
export const tokenIdField: FieldCodec<string> = hex(accessLimits.tokenIdDigits);
export const roleNamesField: FieldCodec<readonly string[]> = arrayField(accessNameField, accessLimits.userRolesMax);

const grantFields = {
  form: enumField<Grant['form']>({ key: 0, prefix: 1, range: 2 }),
  start: rangeBound,
  end: optional(rangeBound),
  read: boolean,
  write: boolean,
};

/** The most grants that one `explainAccess` response lists. */
export const explainedGrantsMax = 100;

/** A grant, and the role that holds it. */
export const roleGrantRow = defineRow('grant', { role: accessNameField, ...grantFields });

export const roleRow = defineRow('role', {
  name: accessNameField,
  grants: rowListField<Grant>(defineRow('grant', grantFields), accessLimits.roleGrantsMax),
  verbs: arrayField(enumField<Role['verbs'][number]>({ backup: 0, operate: 1 }), 2),
});

/**
 * The values of a user's limits. The array may be longer than this version needs, because later versions may
 * add limits, which this version ignores.
 */
const limitValuesField = arrayField(count, 64);

/** One number per limit, where 0 means absent. */
const userLimitsField: FieldCodec<UserLimits> = {
  write: (limits) => limitValuesField.write(userLimitNames.map((name) => limits[name] ?? 0)),
  read: (frame, position, name) => {
    const values = limitValuesField.read(frame, position, name);
    const entries = userLimitNames.map((limit, at) => [limit, values[at] ?? 0] as const);
    return Object.fromEntries(entries.filter(([, value]) => value > 0));
  },
};

const userFields = { name: accessNameField, roles: roleNamesField, hasPassword: boolean, limits: userLimitsField };
export const userRow = defineRow('user', userFields);

const tokenFields = {
  id: tokenIdField,
  user: accessNameField,
  createdMs: count,
  /** 0 if the token never expires. */
  expiresMs: count,
  note: text(accessLimits.noteBytesMax),
  isLogin: boolean,
};
export const tokenRow = defineRow('token', tokenFields);

/** A principal that has called a node, and the time since it last did. */
const callerFields = { principal: ascii(kvLimits.principalBytesMax), idleMs: count };
export type CallerSummary = FieldValues<typeof callerFields>;
export const callerRow = defineRow('caller', callerFields);
/** The most callers that one response lists. */
export const listedCallersMax = 1_000;
