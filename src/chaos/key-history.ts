// The history of the keys that the user's programs wrote, for the report. It keeps the first and the last changes,
// with long keys and values shortened, so its size is bounded. No side effects.

import { escapeBytes, escapeKey } from '../base/escapes.js';

export interface KeyChange {
  /** When the change was first seen. */
  readonly atNs: number;
  readonly revision: number;
  readonly key: string;
  /** `undefined` for a delete. */
  readonly value: string | undefined;
  readonly hasLease: boolean;
}

export interface KeyHistory {
  /** In revision order. */
  readonly changes: readonly KeyChange[];
  /** The number of changes that are missing after the first `keptChangesPerEnd`. */
  readonly omittedCount: number;
  /** Other reasons why changes are missing, as sentences. */
  readonly gaps: readonly string[];
}

/** This many changes are kept from the start, and as many from the end. */
export const keptChangesPerEnd = 5_000;
const shownBytesMax = 160;

export class KeyHistoryRecorder {
  private readonly firstChanges: KeyChange[] = [];
  private lastChanges: KeyChange[] = [];
  private changeCount = 0;
  private readonly gaps = new Set<string>();

  get history(): KeyHistory {
    const changes = [...this.firstChanges, ...this.lastChanges.slice(-keptChangesPerEnd)];
    return { changes, omittedCount: this.changeCount - changes.length, gaps: [...this.gaps] };
  }

  add(change: Omit<KeyChange, 'key' | 'value'>, key: Uint8Array, value: Uint8Array | undefined): void {
    const kept = this.changeCount++ < keptChangesPerEnd ? this.firstChanges : this.lastChanges;
    kept.push({ ...change, key: formatKey(key), value: value && shorten(value, escapeBytes) });
    if (this.lastChanges.length > 2 * keptChangesPerEnd) this.lastChanges = this.lastChanges.slice(-keptChangesPerEnd);
  }

  addGap(description: string): void {
    this.gaps.add(description);
  }
}

/** The key as the report shows it: escaped, and shortened if it is long. */
export function formatKey(key: Uint8Array): string {
  return shorten(key, escapeKey);
}

function shorten(bytes: Uint8Array, escape: (bytes: Uint8Array) => string): string {
  if (bytes.length <= shownBytesMax) return escape(bytes);
  // A cut inside a UTF-8 sequence, which has at most three continuation bytes, would make text look binary.
  let end = shownBytesMax;
  while (end > shownBytesMax - 3 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end -= 1;
  return `${escape(bytes.subarray(0, end))}… (${bytes.length} bytes)`;
}
