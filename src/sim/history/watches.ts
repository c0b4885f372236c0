// Records what watches delivered, as input for the watch checker. A watch can resume in a new process; each
// `WatchSession` covers one process. Keys and values are strings here.

import type { Revision } from '../../kv/commands.js';
import type { WatchPosition } from '../../client/options.js';
import type { WatchBatch } from '../../client/watch/types.js';
import type { WatcherPlan } from '../plan/plan.js';
import type { ObservedRecord } from './history.js';

export interface ObservedEvent {
  readonly key: string;
  readonly revision: Revision;
  /** `undefined`: the key was deleted. */
  readonly entry: ObservedRecord | undefined;
  readonly previous: ObservedRecord | undefined;
}

export interface ObservedBatch extends Pick<WatchBatch, 'kind' | 'revision' | 'more' | 'isFirst' | 'reason'> {
  readonly events: readonly ObservedEvent[];
}

export type WatchObservation =
  /** The watch started, and will deliver everything after this revision. */
  | { readonly kind: 'began'; readonly revision: Revision }
  /** `compactedRevision` is the highest compaction that any node had applied when the batch arrived. */
  | { readonly kind: 'batch'; readonly batch: ObservedBatch; readonly compactedRevision: Revision }
  /** The watch's status reported that everything through this revision has arrived. */
  | { readonly kind: 'mark'; readonly revision: Revision }
  /** The client rejected a node's message as invalid and left that node. */
  | { readonly kind: 'refused'; readonly message: string }
  | { readonly kind: 'ended'; readonly code: string };

export interface WatchSession {
  /** Microseconds of virtual time. */
  readonly openedAtUs: number;
  /** The position to resume after; `undefined` if the node chooses the start. */
  readonly position: WatchPosition | undefined;
  /** In arrival order. */
  readonly observations: WatchObservation[];
  /** The number of batches read. Later ones were lost with the process. */
  readBatchCount: number;
}

export interface WatchRecord extends Pick<WatcherPlan, 'prefix' | 'from' | 'previous'> {
  readonly name: string;
  readonly sessions: WatchSession[];
}
