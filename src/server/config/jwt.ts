// The `jwt` section of the cluster file: which JSON Web Tokens a node accepts, and as which users.

import { z } from 'zod';
import { isValidIdentityName, nameRuleText } from '../../certificates/identity.js';
import { anonymousUser } from '../../kv/access/model.js';

/** Only asymmetric algorithms: with a shared secret, every node could issue tokens. */
const jwtAlgorithms = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
] as const;

export const defaultJwtAlgorithms: readonly string[] = ['RS256', 'ES256'];

/** The settings for JSON Web Tokens, such as those of Kubernetes service accounts. */
export interface JwtConfig {
  /** The claim `iss` must equal it. */
  readonly issuer: string;
  /** The claim `aud` must contain it. */
  readonly audience: string;
  /** The JWKS file with the issuer's public keys. It is read again when it changes. */
  readonly jwks: string;
  /** The accepted signature algorithms, which must be asymmetric. Default: `RS256` and `ES256`. */
  readonly algorithms?: readonly string[] | undefined;
  /** Maps the exact claim `sub` to a user name. Other subjects are refused. */
  readonly subjects: Readonly<Record<string, string>>;
}

const nonEmptyStringSchema = z.string().min(1, 'must not be empty');
const userNameSchema = z
  .string()
  .refine(isValidIdentityName, `must be a user name: ${nameRuleText}`)
  .refine((name) => name !== anonymousUser, `must not be ${anonymousUser}, the user of callers without credentials`);

/** @internal */
export const jwtSchema = z.strictObject({
  issuer: nonEmptyStringSchema,
  audience: nonEmptyStringSchema,
  jwks: nonEmptyStringSchema.refine(
    (path) => !/^https?:/i.test(path),
    'must be a file, not a URL: download the keys to a file',
  ),
  algorithms: z.array(z.enum(jwtAlgorithms)).min(1).optional(),
  subjects: z.record(z.string(), userNameSchema),
});
