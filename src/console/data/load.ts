// Keeps the result of a read up to date. A change only marks a result as stale, and each result has at most one
// request in flight, so the page's work does not grow with the rate of writes.

import { effect, signal } from '@preact/signals';
import { useEffect, useState } from 'preact/hooks';
import type { ByteString } from '../text/bytes.js';
import { asApiError, type ApiError } from './api.js';
import { identityNumber } from './identity.js';
import { apiBase, isTabVisible, authRejection } from './session.js';

/** After a transient error, `data` is still the last good result. Both are `undefined` during the first request. */
export interface LoadResult<T> {
  readonly data?: T | undefined;
  readonly error?: ApiError | undefined;
}

export interface LoadOptions {
  readonly pollIntervalMs?: number;
  /** Whether a change of this key makes the result stale. The screen must have a watch that covers the key. */
  readonly dependsOnKey?: (key: ByteString) => boolean;
}

const reloadDelayMsMin = 200;
const retryMs = 1_000;

const reloadCount = signal(0);
const keyChangeListeners = new Set<(keys: readonly ByteString[]) => void>();

export function reloadAll(): void {
  reloadCount.value = reloadCount.peek() + 1;
}

export function notifyChanged(keys: readonly ByteString[]): void {
  for (const listener of keyChangeListeners) listener(keys);
}

/** Loads while the tab is visible and signed in, until the returned function is called. */
export function pollWhileVisible<T>(
  load: (signal: AbortSignal) => Promise<T>,
  show: (result: LoadResult<T>) => void,
  { pollIntervalMs, dependsOnKey }: LoadOptions = {},
): () => void {
  const stopped = new AbortController();
  let last: { readonly data: T; readonly identity: number } | undefined;
  let [isBusy, isStale] = [false, false];
  let timer: number | undefined;
  const run = async (): Promise<void> => {
    isStale = true;
    if (isBusy || stopped.signal.aborted || !isTabVisible.peek() || authRejection.peek() !== undefined) return;
    [isBusy, isStale] = [true, false];
    clearTimeout(timer);
    const startedMs = performance.now();
    const identity = identityNumber.peek();
    let error: ApiError | undefined;
    try {
      last = { data: await load(stopped.signal), identity };
    } catch (cause) {
      error = asApiError(cause);
      if (!error.isTransient || last?.identity !== identity) last = undefined;
    }
    if (stopped.signal.aborted) return;
    if (identity === identityNumber.peek()) show({ data: last?.data, error });
    const nextMs = pollIntervalMs ?? (error?.isTransient ? retryMs : undefined);
    if (nextMs !== undefined) timer = setTimeout(() => void run(), nextMs);
    // A slow read pauses for longer, so that a tab cannot keep a node busy.
    const pauseMs = Math.min(retryMs, reloadDelayMsMin + performance.now() - startedMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    isBusy = false;
    if (isStale) void run();
  };
  const listener = (keys: readonly ByteString[]): void => {
    if (!isStale && dependsOnKey !== undefined && keys.some(dependsOnKey)) void run();
  };
  keyChangeListeners.add(listener);
  const stopEffect = effect(() => {
    void [reloadCount.value, apiBase.value, identityNumber.value, authRejection.value, isTabVisible.value];
    queueMicrotask(() => void run());
  });
  return () => {
    stopped.abort();
    stopEffect();
    clearTimeout(timer);
    keyChangeListeners.delete(listener);
  };
}

/** `inputs` are the values that `load` uses, and must be JSON. A result is never shown for other inputs. */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  options: LoadOptions = {},
): LoadResult<T> {
  const id = JSON.stringify(inputs);
  const [state, setState] = useState<LoadResult<T> & { readonly id?: string }>({});
  useEffect(() => pollWhileVisible(load, (result) => setState({ ...result, id }), options), [id]);
  return state.id === id ? state : {};
}
