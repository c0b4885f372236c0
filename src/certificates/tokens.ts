// Bearer tokens: `kvt_<id>_<secret>`. The cluster stores only the id and the SHA-256 of the whole text. The
// secret has 256 random bits, so a fast hash is enough.

import { createHash, timingSafeEqual } from 'node:crypto';
import { fromByteString, toHex, type ByteString } from '../base/bytes.js';
import type { Entropy } from '../base/env.js';

const tokenPattern = /^kvt_([0-9a-f]{16})_[0-9a-f]{64}$/;
const tokenHashPattern = /^kvh_([0-9a-f]{16})_([0-9a-f]{64})$/;
const jwtPattern = /^[\w=+/-]+\.[\w=+/-]+\.[\w=+/-]*$/;

export interface MintedToken {
  readonly text: string;
  readonly id: string;
  readonly sha256: ByteString;
}

export function mintToken(entropy: Entropy): MintedToken {
  const id = toHex(entropy.bytes(8));
  const text = `kvt_${id}_${toHex(entropy.bytes(32))}`;
  return { text, id, sha256: hashToken(text).toString('latin1') };
}

/** `undefined` if the text does not have the form of a token. */
export function parseTokenId(text: string): string | undefined {
  return tokenPattern.exec(text)?.[1];
}

/** `kvh_<id>_<SHA-256>`: what the cluster stores of a token, as text for an access file. It is no secret. */
export function formatTokenHash({ id, sha256 }: MintedToken): string {
  return `kvh_${id}_${toHex(fromByteString(sha256))}`;
}

/** `undefined` if the text is not a result of `formatTokenHash`. */
export function parseTokenHash(text: string): Omit<MintedToken, 'text'> | undefined {
  const [, id, hex] = tokenHashPattern.exec(text) ?? [];
  return id === undefined || hex === undefined ? undefined : { id, sha256: Buffer.from(hex, 'hex').toString('latin1') };
}

/** Whether the text has the three parts of a JSON Web Token. It says nothing about their content. */
export function isJwt(text: string): boolean {
  return jwtPattern.test(text);
}

/** Compares in constant time. */
export function tokenMatches(text: string, sha256: ByteString): boolean {
  return timingSafeEqual(hashToken(text), fromByteString(sha256));
}

function hashToken(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
