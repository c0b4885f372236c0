// The tab's one watch. It carries only keys, and marks the results that depend on them as stale. Everything is
// loaded again once a stream has started, so no change falls between two streams.

import { useEffect, useState } from 'preact/hooks';
import { readBytesField } from '../text/bytes.js';
import type { Span } from '../text/spans.js';
import { send } from './api.js';
import { notifyChanged, reloadAll } from './load.js';
import { apiBase, isTabVisible, authRejection } from './session.js';

const retryMs = 1_000;
/** A node sends progress about every 15 s. */
const idleTimeoutMs = 40_000;

/** Watches while the tab is visible. Returns whether the watch is running. */
export function useWatch(span: Span): boolean {
  const [isLive, setLive] = useState(false);
  const isWanted = isTabVisible.value && authRejection.value === undefined;
  useEffect(() => {
    const stopped = new AbortController();
    const run = async (): Promise<void> => {
      while (isWanted && !stopped.signal.aborted) {
        await readStream(span, stopped.signal, () => setLive(true)).catch(() => undefined);
        if (!stopped.signal.aborted) setLive(false);
        await new Promise((resolve) => setTimeout(resolve, retryMs));
      }
    };
    void run();
    return () => stopped.abort();
  }, [span.start, span.end, isWanted, apiBase.value]);
  return isLive && isWanted;
}

async function readStream(span: Span, stopped: AbortSignal, onStart: () => void): Promise<void> {
  const silent = new AbortController();
  const signal = AbortSignal.any([stopped, silent.signal]);
  let timer = setTimeout(() => silent.abort(), idleTimeoutMs);
  const call = { path: '/v1/watch', query: { ...span, keysOnly: 1 } };
  const { body } = await send(call, { signal, isStream: true });
  if (body === null) return;
  onStart();
  reloadAll();
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    clearTimeout(timer);
    timer = setTimeout(() => silent.abort(), idleTimeoutMs);
    const events = (rest + part.value).split('\n\n');
    rest = events.pop() ?? '';
    if (events.some((event) => event.startsWith('event: resync'))) reloadAll();
    notifyChanged(events.filter((event) => event.startsWith('event: changes')).flatMap(parseChangedKeys));
  }
  // A node ends the stream when the user loses a right.
  reloadAll();
}

function parseChangedKeys(event: string): string[] {
  const [, data = ''] = /\ndata: ([^\n]*)/.exec(event) ?? [];
  return (JSON.parse(data) as { events: object[] }).events.map((change) => readBytesField(change, 'key') ?? '');
}
