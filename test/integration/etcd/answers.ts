// What both stores answer, in one form: revisions count from kvorum's first, bytes are hexadecimal.

export type Code = 'COMPACTED' | 'FUTURE_REVISION' | 'WRITTEN_TWICE';

/** Key, value, createRevision, modRevision, version, lease. */
export type PlainEntry = readonly [string, string, number, number, number, number];

export interface PlainResult {
  readonly entries?: readonly PlainEntry[];
  /** Of a range. */
  readonly more?: boolean;
  readonly deleted?: number;
  readonly transaction?: PlainOutcome;
}

export interface PlainOutcome {
  readonly succeeded: boolean;
  readonly results: readonly PlainResult[];
}

export type Answer =
  | { readonly refused: Code }
  | { readonly revision: number; readonly count: number }
  | ({ readonly revision: number } & (PlainResult | PlainOutcome));

/** Revision, key, the entry as it was written, and as it was before; without an entry the key was deleted. */
export type PlainEvent = readonly [number, string, PlainEntry | undefined, PlainEntry | undefined];

/** What a watch tells: an event; or all entries that there are at a revision; or that history is gone. */
export type Told =
  | PlainEvent
  | { readonly resync: number; readonly entries: readonly PlainEntry[] }
  | { readonly refused: 'COMPACTED' };
