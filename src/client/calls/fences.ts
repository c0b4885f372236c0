// Guards the writes that a client makes inside the functions of its `withLock` and `lead` calls. The asynchronous
// context says which of those functions a write comes from.

import { AsyncLocalStorage } from 'node:async_hooks';
import { fromByteString } from '../../base/bytes.js';
import type { Guard as CommandGuard, Revision } from '../../kv/commands.js';
import { checkGuard } from '../arguments.js';
import type { Guard, WriteOptions } from '../options.js';

type FenceStorage = AsyncLocalStorage<readonly Fence[] | undefined>;

/** The enclosing fences, innermost first. All copies of the package share it, so that any kit can leave them. */
const enclosingFences = ((globalThis as unknown as Record<symbol, FenceStorage | undefined>)[
  Symbol.for('kvorum.enclosingFences')
] ??= new AsyncLocalStorage());

/** One run of a function under a lock. */
export class Fence {
  /** `undefined` if only the guard is known, as for a command that another process runs under its lock. */
  readonly lockName: string | undefined;
  readonly guard: CommandGuard;
  /** `undefined` once the fence has ended, so that a context that outlives it does not retain the client. */
  #client: object | undefined;
  #writeCount = 0;
  #onDrained: (() => void) | undefined;

  constructor(client: object, lockName: string | undefined, guard: CommandGuard) {
    this.#client = client;
    this.lockName = lockName;
    this.guard = guard;
  }

  /** Public, because an enclosing fence may be of another copy of this class. */
  get hasEnded(): boolean {
    return this.#client === undefined;
  }

  covers(client: object): boolean {
    return this.#client === client;
  }

  run<T>(fn: () => T): T {
    const outer = enclosingFences.getStore()?.filter((fence) => !fence.hasEnded) ?? [];
    return enclosingFences.run([this, ...outer], fn);
  }

  /** Leaves later writes unfenced. If writes are in flight, it returns a promise of their end. Call it only once. */
  end(): Promise<void> | undefined {
    this.#client = undefined;
    return this.#writeCount === 0 ? undefined : new Promise((resolve) => (this.#onDrained = resolve));
  }

  track(write: Promise<unknown>): void {
    this.#writeCount++;
    write.then(this.#onWriteEnded, this.#onWriteEnded);
  }

  readonly #onWriteEnded = (): void => {
    if (--this.#writeCount === 0) this.#onDrained?.();
  };
}

/** The `guard` option of a fenced write: the caller's own guard, if any, and those of the enclosing locks. */
export class FencedGuard implements Guard {
  /** The guard that the command carries. */
  readonly first: CommandGuard;
  /** The guards that become compares. */
  readonly others: readonly CommandGuard[];
  /** Whether `first` is the caller's own. */
  readonly hasOwn: boolean;
  /** Whether the write is inside the function of a `withLock` or `lead`. */
  readonly isInsideLock: boolean;
  readonly #brand = true;

  constructor(first: CommandGuard, hasOwn: boolean, fences: readonly Fence[]) {
    this.first = first;
    this.hasOwn = hasOwn;
    this.isInsideLock = fences.some(({ lockName }) => lockName !== undefined);
    this.others = fences
      .map(({ guard }) => guard)
      .filter(({ key, createRevision }) => key !== first.key || createRevision !== first.createRevision);
  }

  /** Unlike `instanceof`, it cannot run the traps of a caller's proxy. */
  static is(guard: unknown): guard is FencedGuard {
    return typeof guard === 'object' && guard !== null && #brand in guard;
  }

  get key(): string {
    return fromByteString(this.first.key).toString();
  }

  get token(): Revision {
    return this.first.createRevision;
  }
}

/** The guard that the command of a write carries. */
export function commandGuardOf({ guard }: WriteOptions): CommandGuard | undefined {
  return FencedGuard.is(guard) ? guard.first : checkGuard(guard);
}

/** Whether the calling code may be inside a fence. It is cheaper than `fenceWrite`. */
export function mayBeFenced(): boolean {
  return enclosingFences.getStore() !== undefined;
}

/**
 * Calls `write` with the guards of the locks of `client` that enclose the calling code, and delays their release until it
 * has ended. Call it before the first `await` of a write, because the function of a lock may end meanwhile.
 */
export function fenceWrite<Options extends WriteOptions, T>(
  client: object,
  options: Options,
  write: (options: Options) => Promise<T>,
): Promise<T> {
  const fences = enclosingFences.getStore()?.filter((fence) => fence.covers(client));
  if (fences?.[0] === undefined || options.guard === null || FencedGuard.is(options.guard)) return write(options);
  const own = checkGuard(options.guard);
  const pending = write({ ...options, guard: new FencedGuard(own ?? fences[0].guard, own !== undefined, fences) });
  for (const fence of fences) fence.track(pending);
  return pending;
}

/**
 * Runs a call that reads or retries before it writes. Its writes need the locks of `client` that enclose the calling code
 * now, even if their functions end first, and the releases wait for it.
 */
export function keepFences<T>(client: object, call: () => Promise<T>): Promise<T> {
  const enclosing = enclosingFences.getStore();
  const fences = enclosing?.filter((fence) => fence.covers(client));
  if (enclosing === undefined || fences?.[0] === undefined) return call();
  const copies = fences.map(({ lockName, guard }) => new Fence(client, lockName, guard));
  const others = enclosing.filter((fence) => !fence.covers(client));
  const pending = enclosingFences.run([...copies, ...others], async () => {
    try {
      return await call();
    } finally {
      for (const copy of copies) void copy.end();
    }
  });
  for (const fence of fences) fence.track(pending);
  return pending;
}

/** Whether the calling code is inside a function that runs under the lock `name` of `client`. */
export function isInsideLock(client: object, name: string): boolean {
  return enclosingFences.getStore()?.some((fence) => fence.lockName === name && fence.covers(client)) === true;
}

/** Runs shared or background work without the locks of the caller that starts it. */
export function withoutFences<T>(work: () => T): T {
  return mayBeFenced() ? enclosingFences.run(undefined, work) : work();
}
