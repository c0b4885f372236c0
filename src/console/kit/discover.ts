// Finds the event logs, task queues and services that applications created with `kvorum/kit`, by the layout
// of their keys. There is no registry of them, so this file walks the top of the key tree, with a bound on the
// number of requests.

import { readLevel, type TreeChild } from '../data/entries.js';
import type { Bytes } from '../text/bytes.js';
import { intersect, spanOfPrefix, type Span } from '../text/spans.js';

export type KitKind = 'log' | 'queue' | 'service';

export interface KitItem {
  readonly kind: KitKind;
  readonly prefix: Bytes;
}

const requestsMax = 150;
/** How many subdirectories of one directory are visited. A directory with more probably holds records. */
const subdirectoriesMax = 20;

function detectKitKind(prefix: Bytes, children: readonly TreeChild[]): KitKind | undefined {
  const names = children.map(({ key }) => key.slice(prefix.length));
  const has = (...wanted: string[]): boolean => wanted.some((name) => names.includes(name));
  if (['e/', 'c/', 's/', 'about'].filter((name) => has(name)).length >= 2) return 'log';
  if (has('t/') && has('q/', 'at/', 'kw/', 'run/', 'dead/', 'x/')) return 'queue';
  if (prefix.endsWith('/w/')) return undefined;
  const isInstance = ({ key, leaseId }: TreeChild): boolean => Boolean(leaseId) && /[0-9a-f]{32}$/.test(key);
  return prefix !== '' && children.some(isInstance) ? 'service' : undefined;
}

export async function discover(readable: readonly Span[], stop: AbortSignal): Promise<KitItem[]> {
  const found: KitItem[] = [];
  const queue = readable.map((span) => ({ prefix: '', span }));
  for (let requests = 0, next = queue.shift(); next && requests < requestsMax; requests++, next = queue.shift()) {
    const { prefix, span } = next;
    const { children } = await readLevel({ prefix, ...span }, stop);
    const kind = detectKitKind(prefix, children);
    if (kind !== undefined) found.push({ kind, prefix });
    // The consumers of an event log can have task queues below it.
    const directories = children
      .filter(({ key, isDirectory }) => isDirectory && kind !== 'queue' && (kind !== 'log' || key === `${prefix}c/`))
      .slice(0, prefix === '' ? undefined : subdirectoriesMax);
    for (const { key } of directories) queue.push({ prefix: key, span: intersect(span, spanOfPrefix(key)) ?? span });
  }
  return found;
}
