// A common form for the responses of both stores. Revisions use kvorum's numbering, and bytes are
// hexadecimal.

export type Code = 'COMPACTED' | 'FUTURE_REVISION' | 'WRITTEN_TWICE';

/** Key, value, createRevision, modRevision, version, lease. */
export type PlainEntry = readonly [string, string, number, number, number, number];

export interface PlainResult {
  readonly entries?: readonly PlainEntry[];
  /** Whether a range has more entries. */
  readonly more?: boolean;
  readonly deleted?: number;
  readonly transaction?: PlainOutcome;
}

export interface PlainOutcome {
  readonly succeeded: boolean;
  readonly results: readonly PlainResult[];
}

export type PlainResponse =
  | { readonly refused: Code }
  | { readonly revision: number; readonly count: number }
  | ({ readonly revision: number } & (PlainResult | PlainOutcome));

/** Revision, key, new entry and previous entry. A missing new entry means that the key was deleted. */
export type PlainEvent = readonly [number, string, PlainEntry | undefined, PlainEntry | undefined];

/** One output of a watch: an event, all entries at a revision, or a notice that history was compacted. */
export type WatchOutput =
  PlainEvent | { readonly resync: number; readonly entries: readonly PlainEntry[] } | { readonly refused: 'COMPACTED' };
