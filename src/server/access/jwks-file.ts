// Reads the public keys of a JWT issuer from a JWKS file (RFC 7517), and reads them again when the file changes.
// An unusable file changes nothing.

import { createPublicKey, type KeyObject, type webcrypto } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { z } from 'zod';
import type { EventReporter } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { decodeFileText } from '../../base/file-text.js';
import { computeKeyFingerprint, findKeyWeakness } from '../../certificates/verify.js';
import { fileVersion } from '../config/tls.js';
import type { NodeEvent } from '../events.js';

export interface SigningKey {
  /** The field `kid`. */
  readonly id: string | undefined;
  /** The field `alg`: the only algorithm that the key may be used with. */
  readonly algorithm: string | undefined;
  readonly key: KeyObject;
  readonly fingerprint: string;
}

const fileBytesMax = 1_048_576;
/** A token without `kid` is checked against every key. */
const keysMax = 64;

const optionalStringSchema = z.string().optional();
const keySetSchema = z.object({
  keys: z.array(
    z.looseObject({ kty: z.string(), kid: optionalStringSchema, alg: optionalStringSchema, use: optionalStringSchema }),
  ),
});
type Jwk = z.infer<typeof keySetSchema>['keys'][number];

export class JwksFile {
  keys: readonly SigningKey[] = [];
  private fingerprints: ReadonlySet<string> = new Set();
  private readonly path: string;
  private readonly report: EventReporter<NodeEvent>;
  private fileVersion: string;
  private loadError: string | undefined;

  /** Throws `CONFIG`, because there are no earlier keys to keep. */
  constructor(path: string, report: EventReporter<NodeEvent>) {
    this.path = path;
    this.report = report;
    this.fileVersion = fileVersion(path);
    this.load();
  }

  /** For the status; empty if the file is usable. */
  get warning(): string {
    return this.loadError === undefined ? '' : `the previous JWT keys are in use: ${this.loadError}`;
  }

  has({ fingerprint }: SigningKey): boolean {
    return this.fingerprints.has(fingerprint);
  }

  /** Reads the file if it has changed. With `retries`, also if the last attempt failed. */
  refresh(retries: boolean): void {
    const version = fileVersion(this.path);
    const isChanged = version !== this.fileVersion;
    if (!isChanged && !(retries && this.loadError !== undefined)) return;
    this.fileVersion = version;
    try {
      this.load();
      this.loadError = undefined;
      this.report({ kind: 'jwksReloaded', keys: this.keys.length });
    } catch (error) {
      this.loadError = (error as Error).message;
      if (isChanged) this.report({ kind: 'jwksReloadFailed', error: this.loadError });
    }
  }

  private load(): void {
    try {
      this.keys = parseKeySet(readText(this.path));
    } catch (cause) {
      throw new KvorumError('CONFIG', `cannot use the JWKS file ${this.path}: ${(cause as Error).message}`, { cause });
    }
    this.fingerprints = new Set(this.keys.map(({ fingerprint }) => fingerprint));
  }
}

function readText(path: string): string {
  const stats = statSync(path);
  if (!stats.isFile()) throw new Error('it is not a regular file');
  if (stats.size > fileBytesMax) throw new Error(`it has ${stats.size} bytes, and the limit is ${fileBytesMax}`);
  return decodeFileText(readFileSync(path));
}

/** An empty list is valid: it is how an operator withdraws the last key. */
function parseKeySet(text: string): SigningKey[] {
  const all = keySetSchema.safeParse(parseJson(text)).data?.keys;
  if (all === undefined) throw new Error('it must be a JSON object with a list "keys" of JSON Web Keys');
  if (all.length > keysMax) throw new Error(`it has ${all.length} keys, and the limit is ${keysMax}`);
  if (all.some((jwk) => 'd' in jwk || 'k' in jwk))
    throw new Error('it holds a private or symmetric key; give the node only public keys');
  const keys = all.flatMap((jwk) => toSigningKey(jwk) ?? []);
  if (keys.length > 0 || all.length === 0) return keys;
  throw new Error('it has no usable signing key: RSA of at least 2048 bits, EC or Ed25519');
}

/** The parser's message is dropped, because it quotes the file, which may be a private key. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Keys of other types and uses are skipped (RFC 7517, section 5). */
function toSigningKey(jwk: Jwk): SigningKey | undefined {
  const operations = jwk['key_ops'];
  if ((jwk.use ?? 'sig') !== 'sig' || (Array.isArray(operations) && !operations.includes('verify'))) return undefined;
  try {
    const key = createPublicKey({ key: jwk as webcrypto.JsonWebKey, format: 'jwk' });
    if (findKeyWeakness(key) !== undefined) return undefined;
    return { id: jwk.kid, algorithm: jwk.alg, key, fingerprint: computeKeyFingerprint(key) };
  } catch {
    return undefined;
  }
}
