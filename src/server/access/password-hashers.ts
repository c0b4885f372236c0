// Hashes the password of a login: on another thread in a real node, and synchronously in the simulator.

import type { ByteString } from '../../base/bytes.js';
import { hashPassword, hashPasswordSync } from '../../certificates/passwords.js';
import { LowPriorityHasher } from './low-priority-hasher.js';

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

/** A single login is hashed on the thread pool, so that it waits neither for a worker nor for idle CPU time. */
export function createThreadHasher(): PasswordHasher {
  const lowPriority = new LowPriorityHasher();
  const hash = async (password: Uint8Array, salt: Uint8Array, isBurst: boolean): Promise<ByteString> =>
    (isBurst ? await lowPriority.hash(password, salt) : undefined) ?? hashPassword(password, salt);
  return (password, salt, done, isBurst) => {
    hash(password, salt, isBurst).then(done, () => done(undefined));
  };
}

/** For the simulator, in which nothing may depend on real time. */
export const blockingHasher: PasswordHasher = (password, salt, done) =>
  done(hashPasswordSync(password, salt));
