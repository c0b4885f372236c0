// The public type of a client's clock.

/**
 * The time, timers and randomness of a client: the real ones after `connect`, and virtual, seeded ones in
 * `kvorum/testing`.
 */
export interface ClientClock {
  /** Monotonic milliseconds since an arbitrary origin, for measuring durations. */
  nowMs(): number;
  /** Milliseconds since 1970 on this machine, like `Date.now()`. */
  wallMs(): number;
  /** A random number that is at least 0 and less than 1. */
  random(): number;
  /** Returns 0 to 65,536 random bytes. They are cryptographically secure, except in `kvorum/testing`. */
  randomBytes(length: number): Uint8Array;
  /**
   * Resolves after `ms` (0 to 2,147,483,647). Fails with ABORTED or CLOSED. Like a pending call, it advances
   * virtual time and keeps the process alive.
   */
  sleep(ms: number, options?: { readonly signal?: AbortSignal | undefined }): Promise<void>;
  /**
   * Calls back once, after `ms` (0 to 2,147,483,647), or earlier with `isClosed` set when the client closes.
   * Returns a function that cancels the timer. A timer does not advance virtual time by itself.
   */
  setTimer(ms: number, callback: (isClosed: boolean) => void): () => void;
}
