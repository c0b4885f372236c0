// Deletes a stream that an untrim has left sealed and cannot complete. The seal hides that the stream is partial, so it is
// deleted last.

import type { Entry, Kvorum, Step } from '../../client/index.js';
import { parseLogSettings, type LogKeys } from './layout.js';
import { findPositions } from './positions.js';
import { trim } from './retention.js';

/** This keeps a transaction below its size limit even with the longest names. */
const batchEventsMax = 500;

export interface StreamEnd {
  readonly seal: Entry | undefined;
  /** The keys of its last events, newest first. */
  readonly tail: readonly Entry[];
  /** A trim has sealed the stream, and is deleting it. */
  readonly isBeingTrimmed: boolean;
}

/** Reads the end of a stream at one revision. Every change to a sealed stream rewrites its seal or deletes its last event. */
export async function readStreamEnd(kv: Kvorum, keys: LogKeys, stream: string, limit: number): Promise<StreamEnd> {
  const sealKey = keys.streamSealKey(stream);
  const { results } = await kv.txn({
    success: [
      { get: keys.settingsKey },
      { get: sealKey },
      { range: { prefix: keys.streamPrefix(stream), reverse: true, keysOnly: true, limit } },
    ],
  });
  const [settings, seal] = results.map(({ entry }) => entry);
  return {
    seal,
    tail: (results[2]?.entries ?? []).filter(({ keyText }) => keyText !== sealKey),
    isBeingTrimmed: settings !== undefined && parseLogSettings(settings).deleting?.stream === stream,
  };
}

export interface DiscardResult {
  /** The events that this call has deleted itself. */
  readonly events: number;
  /** `whole`: the stream is not sealed, or an untrim has completed it meanwhile, so it is kept. */
  readonly state: 'absent' | 'whole';
}

/** It can be repeated, and can run beside trims and untrims. */
export async function discardSealedStream(kv: Kvorum, keys: LogKeys, stream: string): Promise<DiscardResult> {
  let events = 0;
  let hasHeaders: boolean | undefined;
  for (;;) {
    const { seal, tail, isBeingTrimmed } = await readStreamEnd(kv, keys, stream, batchEventsMax);
    if (seal === undefined) return { events, state: tail.length === 0 ? 'absent' : 'whole' };
    if (isBeingTrimmed) {
      await trim(kv, keys);
      continue;
    }
    // An untrim restores the headers after the stream. Searching for missing ones reads the whole log, so it is done once.
    hasHeaders ??= await hasFirstHeader(kv, keys, stream);
    const positions = hasHeaders ? [...(await findPositions(kv, keys, tail)).values()] : [];
    const success: Step[] = [...tail.map(({ key }) => key), ...positions.map((at) => keys.eventsPrefix + at)].map(
      (key) => ({ delete: key }),
    );
    if (tail.length < batchEventsMax) success.push({ delete: seal.key });
    const compare = [seal, ...tail.slice(0, 1)].map(({ key, modRevision }) => ({ key, modRevision }));
    if ((await kv.txn({ compare, success })).succeeded) events += tail.length;
  }
}

async function hasFirstHeader(kv: Kvorum, keys: LogKeys, stream: string): Promise<boolean> {
  const first = await kv.get(keys.streamEventKey(stream, 1));
  return first !== undefined && (await findPositions(kv, keys, [first])).size > 0;
}
