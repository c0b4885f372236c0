// Password hashes: u8 scheme, a 16-byte salt, then a 32-byte scrypt key. There is one scheme, so checking a
// password costs the same for every user.

import { scrypt, scryptSync, timingSafeEqual } from 'node:crypto';
import { fromByteString, toByteString, type ByteString } from '../base/bytes.js';

export const saltBytes = 16;

const hashSchemePrefix = '\x01';
const derivedKeyBytes = 32;
/** 16 MiB of memory per hash. */
const scryptCost = { N: 2 ** 14, r: 8, p: 1 } as const;

/** Runs on the thread pool. */
export function hashPassword(password: Uint8Array, salt: Uint8Array): Promise<ByteString> {
  return new Promise((resolve, reject) => {
    scrypt(password, salt, derivedKeyBytes, scryptCost, (error, key) =>
      error === null ? resolve(encodeHash(salt, key)) : reject(error),
    );
  });
}

/** Blocks the event loop for tens of milliseconds. */
export function hashPasswordSync(password: Uint8Array, salt: Uint8Array): ByteString {
  return encodeHash(salt, scryptSync(password, salt, derivedKeyBytes, scryptCost));
}

/** The salt of a hash. If there is no hash, the salt is all zeros, so that a password check can still run. */
export function extractSalt(hash: ByteString | undefined): Uint8Array {
  return hash === undefined ? new Uint8Array(saltBytes) : fromByteString(hash.slice(1, 1 + saltBytes));
}

/** Compares in constant time. */
export function isSameHash(a: ByteString, b: ByteString): boolean {
  return a.length === b.length && timingSafeEqual(fromByteString(a), fromByteString(b));
}

function encodeHash(salt: Uint8Array, key: Uint8Array): ByteString {
  return hashSchemePrefix + toByteString(salt) + toByteString(key);
}
