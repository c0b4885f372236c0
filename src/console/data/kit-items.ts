// Finds the logs, task queues and services of the kit.

import { encodeUtf8, type ByteString } from '../text/bytes.js';
import type { Span } from '../text/spans.js';
import { getJson } from './api.js';

export type KitKind = 'log' | 'queue' | 'service';

export interface KitItem {
  readonly kind: KitKind;
  readonly prefix: ByteString;
}

export interface KitItems {
  readonly items: readonly KitItem[];
  /** Some directories were not searched. */
  readonly more: boolean;
}

export async function findKitItems(spans: readonly Span[], stop?: AbortSignal): Promise<KitItems> {
  const pages = await Promise.all(spans.map((span) => getJson<KitItems>('/v1/kit', { ...span }, stop)));
  const items = pages.flatMap((page) => page.items).map(({ kind, prefix }) => ({ kind, prefix: encodeUtf8(prefix) }));
  return { items, more: pages.some(({ more }) => more) };
}
