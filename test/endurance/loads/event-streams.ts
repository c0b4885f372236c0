// Readers of the feed's server-sent events. Each is an EventSource that reconnects to the next node by itself.

import { EventSource, type FetchLike } from 'eventsource';
import { abortableSleep } from '../../../src/chaos/clock.js';
import type { Rig } from '../rig.js';
import { burstBytes, FeedReader, feedPrefix, type FeedEvent } from './feed.js';

/** `slow` takes a third of the time between two bursts to read one. `stalling` reads nothing for half of it. */
const paces = ['fast', 'fast', 'slow', 'stalling'] as const;

export interface FeedSpan {
  /** A revision before the first write. */
  readonly after: number;
  /** Resolves when the feed has ended. */
  readonly lastRevision: Promise<number>;
}

export async function readEventStreams(rig: Rig, token: string, span: FeedSpan): Promise<void> {
  const results = await Promise.all(paces.map((_, index) => readEventStream(rig, token, span, index)));
  rig.confirm('event streams', `no event missed or repeated: ${results.join(', ')}`);
}

async function readEventStream(rig: Rig, token: string, span: FeedSpan, index: number): Promise<string> {
  const pace = paces[index];
  const { burstIntervalMs } = rig.form;
  const reader = new FeedReader(rig, 'event streams', `the ${pace} reader`);
  let [connections, pausedMs, nextStallMs] = [0, 0, 0];

  async function throttle(bytes: number): Promise<void> {
    let delayMs = pace === 'slow' ? (bytes / burstBytes) * (burstIntervalMs / 3) : 0;
    // Only a large value fills a whole TLS record, so the rest of its burst backs up behind the stall.
    if (pace === 'stalling' && bytes > 16_000 && rig.elapsedMs >= nextStallMs) {
      delayMs = burstIntervalMs / 2;
      nextStallMs = rig.elapsedMs + 1.5 * burstIntervalMs;
    }
    pausedMs += delayMs;
    if (delayMs >= 1) await abortableSleep(delayMs, rig.signal);
  }

  const fetch: FetchLike = async (url, init) => {
    const address = rig.addresses[(index + connections++) % rig.addresses.length] ?? '';
    const { pathname, search } = new URL(url);
    const headers = { ...init.headers, authorization: `Bearer ${token}` };
    const response = await rig.request(address, pathname + search, headers, init.signal as AbortSignal);
    // The socket stops reading while no chunk is taken, so the node sees a slow reader.
    const chunks = (response as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
    const read = async () => {
      const chunk = await chunks.next();
      if (chunk.done === true) return { done: true } as const;
      await throttle(chunk.value.length);
      return { done: false, value: chunk.value } as const;
    };
    return {
      url: String(url),
      status: response.statusCode ?? 0,
      redirected: false,
      headers: { get: (name) => response.headers[name]?.toString() ?? null },
      body: { getReader: () => ({ read, cancel: async () => void response.destroy() }) },
    };
  };

  const source = new EventSource(`https://localhost/v1/watch?prefix=${feedPrefix}&after=${span.after}`, { fetch });
  source.addEventListener('changes', ({ data }) => {
    for (const event of (JSON.parse(data as string) as { events: FeedEvent[] }).events) reader.receive(event);
  });
  source.addEventListener('resync', () => reader.fail(`lost the history after revision ${reader.revision}`));
  source.addEventListener('error', ({ message }) => {
    if (source.readyState === source.CLOSED) reader.fail(`gave up: ${message}`);
  });
  try {
    await reader.untilComplete(span.lastRevision, burstIntervalMs / 2);
  } finally {
    source.close();
  }
  if (pace !== 'fast' && pausedMs === 0) throw new Error(`the ${pace} reader never paused`);
  return `${pace} (${reader.eventCount} events, ${connections} connections, ${Math.round(pausedMs / 1_000)} s paused)`;
}
