// Hashes the password of a login: on the thread pool in a real node, and synchronously in the simulator.

import type { ByteString } from '../../base/bytes.js';
import { hashPassword, hashPasswordSync } from '../../certificates/passwords.js';

/**
 * Calls `done` once, possibly before it returns, with the hash or with `undefined` if hashing failed.
 * `isBurst` is true if more logins are waiting.
 */
export type PasswordHasher = (
  password: Uint8Array,
  salt: Uint8Array,
  done: (hash: ByteString | undefined) => void,
  isBurst: boolean,
) => void;

export const threadPoolHasher: PasswordHasher = (password, salt, done) => {
  hashPassword(password, salt).then(done, () => done(undefined));
};

/** For the simulator, in which nothing may depend on real time. */
export const blockingHasher: PasswordHasher = (password, salt, done) => done(hashPasswordSync(password, salt));
