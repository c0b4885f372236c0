// Creates and parses join tokens. A token holds an id, an expiry time and a key derived from the cluster
// secret, so creating one stores nothing. Its use is recorded in the configuration (wire/commands/members.ts)
// for as long as it could be accepted.

import { packValue } from '../../wire/codec.js';
import { KvorumError } from '../../base/errors.js';
import { toHex } from '../../base/bytes.js';
import type { Clock, Entropy } from '../../base/env.js';
import type { ClusterSecret } from '../peers/secret.js';

const joinTokenPrefix = 'kvorum-join';
const tokenIdBytes = 8;

/** The default and maximum TTL of a token. */
export const tokenTtl = { defaultMs: 3_600_000, maxMs: 7 * 24 * 3_600_000 } as const;

export interface JoinToken {
  /** 16 hexadecimal digits. */
  readonly tokenId: string;
  /** Compared with the leader's wall clock. */
  readonly expiresMs: number;
  /** The 32-byte key that both sides prove they know. It is never sent. */
  readonly key: Uint8Array;
}

/** Creates a token in its text form. */
export function createJoinToken(secret: ClusterSecret, clock: Clock, entropy: Entropy, ttlMs: number): string {
  const tokenId = toHex(entropy.bytes(tokenIdBytes));
  const expiresMs = Math.round(clock.wallMs() + ttlMs);
  const key = Buffer.from(deriveTokenKey(secret, tokenId, expiresMs)).toString('base64url');
  return [joinTokenPrefix, tokenId, expiresMs.toString(36), key].join('.');
}

/** Throws `INVALID_ARGUMENT` if `text` is malformed. */
export function parseJoinToken(text: string): JoinToken {
  const found = /^kvorum-join\.([0-9a-f]{16})\.([0-9a-z]{1,11})\.([A-Za-z0-9_-]{43})$/.exec(text.trim());
  const [, tokenId = '', expires = '', key = ''] = found ?? [];
  const expiresMs = Number.parseInt(expires, 36);
  if (found === null || !Number.isSafeInteger(expiresMs)) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      'the token is malformed or incomplete: copy the whole output of `kvorum member token`',
    );
  }
  return { tokenId, expiresMs, key: new Uint8Array(Buffer.from(key, 'base64url')) };
}

/** Derives a token's key from the cluster secret. */
export function deriveTokenKey(secret: ClusterSecret, tokenId: string, expiresMs: number): Uint8Array {
  return secret.computeProof(packValue(['kvorum join token', tokenId, expiresMs]));
}
