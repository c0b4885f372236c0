// Decides what an import does with one line, given the key's present state.

import type { Entry } from '../../client/index.js';
import type { EntryLine } from '../import/entry-lines.js';
import type { LeaseDeadline } from './lease-deadlines.js';

/** Which existing keys an import overwrites: all, none, or those that have not changed since their line was exported. */
export type WriteCondition = 'all' | 'absent' | 'unchanged';

export interface PresentKey {
  readonly entry: Entry | undefined;
  /** Of the key's lease, if a copy would carry it. */
  readonly deadline: LeaseDeadline | undefined;
}

export interface ImportContext {
  readonly writeCondition: WriteCondition;
  /** The tag of the cluster that is written to. */
  readonly cluster: string | undefined;
  readonly nowMs: number;
}

export type ImportDecision =
  | { readonly kind: 'same' | 'left' | 'expired' }
  | { readonly kind: 'written'; readonly expiresAtMs?: number; readonly lease?: number };

/** Two readings of one deadline differ by their latency. */
const toleranceMs = 2_000;
/** A key that an import has written expires up to this share of its TTL late. */
const roundingShare = 0.06;

export function decideImport(line: EntryLine, present: PresentKey, context: ImportContext): ImportDecision {
  const { entry, deadline } = present;
  const { writeCondition, nowMs } = context;
  const hasValue = entry !== undefined && Buffer.compare(entry.value, line.value) === 0;
  if (entry !== undefined && !mayOverwrite(line, entry, context)) {
    const isPermanent = entry.leaseId === 0;
    // The source may have renewed the key since an earlier import.
    const endsEarlier = (deadline?.expiresAtMs ?? Infinity) < (line.expiresAtMs ?? 0) - toleranceMs;
    return { kind: hasValue && isPermanent === (line.expiresAtMs === undefined) && !endsEarlier ? 'same' : 'left' };
  }
  if (line.expiresAtMs === undefined) return { kind: hasValue && entry.leaseId === 0 ? 'same' : 'written' };
  let { expiresAtMs } = line;
  if (entry !== undefined && deadline !== undefined && deadline.expiresAtMs >= expiresAtMs - toleranceMs) {
    const isRounded = deadline.expiresAtMs <= expiresAtMs + toleranceMs + roundingShare * (expiresAtMs - nowMs);
    // A renewal changes no key, so the lease of an unchanged key may have outlived the line's deadline.
    if (isRounded || writeCondition !== 'all') {
      if (hasValue) return { kind: 'same' };
      if (deadline.isEtcdLease) return { kind: 'written', lease: entry.leaseId };
      expiresAtMs = Math.max(expiresAtMs, deadline.expiresAtMs);
    }
  }
  return expiresAtMs <= nowMs ? { kind: 'expired' } : { kind: 'written', expiresAtMs };
}

/** A line without a revision was not exported, and states what its author wants the key to be. */
function mayOverwrite({ modRevision, cluster }: EntryLine, entry: Entry, context: ImportContext): boolean {
  if (context.writeCondition !== 'unchanged') return context.writeCondition === 'all';
  if (modRevision === undefined) return true;
  return entry.modRevision === modRevision && (cluster === undefined || cluster === context.cluster);
}
