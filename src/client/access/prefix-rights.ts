// Remembers the client's rights to prefixes that it uses only if it may. Trying them instead would put a refusal into the
// audit log, on which operators alert.

import { KvorumError } from '../../base/errors.js';
import { rootRole } from '../../kv/access/model.js';
import type { Access, AccessIdentity } from './types.js';

export interface Rights {
  readonly canRead: boolean;
  readonly canWrite: boolean;
}

const allRights: Rights = { canRead: true, canWrite: true };
const noRights: Rights = { canRead: false, canWrite: false };
const refreshIntervalMs = 60_000;
const prefixesMax = 10_000;

export class PrefixRights {
  readonly #access: Access;
  readonly #nowMs: () => number;
  /** The rights to every prefix, or `null` if they depend on the prefix. Absent for a client without credentials. */
  readonly #everywhere: CachedAnswer<Rights | null> | undefined;
  readonly #byPrefix = new Map<string, CachedAnswer<Rights>>();

  /** Access control refuses every request of a client without credentials, so such a client need not ask. */
  constructor(access: Access, nowMs: () => number, hasCredentials: boolean) {
    this.#access = access;
    this.#nowMs = nowMs;
    this.#everywhere = hasCredentials ? new CachedAnswer(() => this.#askForIdentity(), nowMs) : undefined;
  }

  /** Returns a promise only until the first answer has arrived. Later answers are fetched in the background. */
  of(prefix: string): Rights | Promise<Rights> {
    const everywhere = this.#everywhere === undefined ? allRights : this.#everywhere.get();
    if (everywhere instanceof Promise) return everywhere.then((rights) => rights ?? this.#answerFor(prefix).get());
    return everywhere ?? this.#answerFor(prefix).get();
  }

  /** Call it after a refusal that contradicts an answer. */
  forget(prefix: string): void {
    this.#everywhere?.forget();
    this.#byPrefix.delete(prefix);
  }

  #answerFor(prefix: string): CachedAnswer<Rights> {
    const known = this.#byPrefix.get(prefix);
    if (known !== undefined) return known;
    const [oldest] = this.#byPrefix.size >= prefixesMax ? this.#byPrefix.keys() : [];
    if (oldest !== undefined) this.#byPrefix.delete(oldest);
    const answer = new CachedAnswer(() => this.#askForPrefix(prefix), this.#nowMs);
    this.#byPrefix.set(prefix, answer);
    return answer;
  }

  async #askForIdentity(): Promise<Rights | null> {
    const identity = await whoamiIfSupported(this.#access);
    if (identity === undefined || identity.roles.includes(rootRole)) return allRights;
    // A user's grants count even while access control is off, so that turning it on refuses nothing new.
    if (identity.exists || (identity.isEnabled && identity.user !== undefined)) return null;
    return identity.isEnabled ? noRights : allRights;
  }

  async #askForPrefix(prefix: string): Promise<Rights> {
    const [read, write] = await Promise.all([
      this.#access.explain({ prefix, right: 'read' }),
      this.#access.explain({ prefix, right: 'write' }),
    ]);
    return { canRead: read.isAllowed, canWrite: write.isAllowed };
  }
}

async function whoamiIfSupported(access: Access): Promise<AccessIdentity | undefined> {
  try {
    return await access.whoami();
  } catch (error) {
    // The cluster's format level predates access control.
    if (KvorumError.is(error, 'UNSUPPORTED')) return undefined;
    throw error;
  }
}

class CachedAnswer<T extends object | null> {
  readonly #ask: () => Promise<T>;
  readonly #nowMs: () => number;
  #value: T | undefined;
  #pending: Promise<T> | undefined;
  #askedMs = -Infinity;

  constructor(ask: () => Promise<T>, nowMs: () => number) {
    this.#ask = ask;
    this.#nowMs = nowMs;
  }

  get(): T | Promise<T> {
    if (this.#value === undefined) return this.#refresh();
    if (this.#nowMs() >= this.#askedMs + refreshIntervalMs) this.#refresh().catch(() => undefined);
    return this.#value;
  }

  forget(): void {
    this.#value = undefined;
  }

  #refresh(): Promise<T> {
    this.#askedMs = this.#nowMs();
    return (this.#pending ??= this.#ask()
      .then((value) => (this.#value = value))
      .finally(() => (this.#pending = undefined)));
  }
}
