// Runs the checks that a mirror repeats while it follows the source.

import type { MirrorEnv } from './outages.js';

export interface PeriodicCheck {
  readonly intervalMs: number;
  run(): Promise<void>;
}

/**
 * Runs `follow`, and the checks beside it. A check never overlaps itself. The first failure of one aborts the signal
 * that `follow` is given, and is thrown.
 */
export async function runWithChecks(
  { env, signal }: { readonly env: MirrorEnv; readonly signal: AbortSignal },
  checks: readonly PeriodicCheck[],
  follow: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const failure = new AbortController();
  const running = new Map<PeriodicCheck, Promise<unknown>>();
  const start = (check: PeriodicCheck): void => {
    if (running.has(check) || failure.signal.aborted) return;
    const ended = check.run().catch((error: unknown) => failure.abort(error));
    running.set(
      check,
      ended.finally(() => running.delete(check)),
    );
  };
  const stops = checks.map((check) => env.setInterval(check.intervalMs, () => start(check)));
  try {
    await follow(AbortSignal.any([signal, failure.signal]));
  } catch (error) {
    if (!failure.signal.aborted) throw error;
  } finally {
    for (const stop of stops) stop();
    await Promise.all(running.values());
  }
  failure.signal.throwIfAborted();
}
