// Records what watches delivered, as input for the watch checker. A watch can resume in a new process; each
// `WatchSession` covers one process. Keys and values are strings here.

import type { Revision } from '../../kv/commands.js';
import type { WatchPosition } from '../../client/options.js';
import type { WatchBatch } from '../../client/watch/types.js';
import type { WatcherPlan } from '../plan/plan.js';
import type { RecordSeen } from './history.js';

export interface EventSeen {
  readonly key: string;
  readonly revision: Revision;
  /** `undefined`: the key was deleted. */
  readonly entry: RecordSeen | undefined;
  readonly previous: RecordSeen | undefined;
}

export interface BatchSeen extends Pick<WatchBatch, 'kind' | 'revision' | 'more' | 'isFirst' | 'reason'> {
  readonly events: readonly EventSeen[];
}

export type WatchObservation =
  /** The watch started, and will deliver everything after this revision. */
  | { readonly kind: 'began'; readonly revision: Revision }
  /** `compactedRevision` is the highest compaction that any node had applied when the batch arrived. */
  | { readonly kind: 'batch'; readonly batch: BatchSeen; readonly compactedRevision: Revision }
  /** The watch's status reported that everything through this revision has arrived. */
  | { readonly kind: 'mark'; readonly revision: Revision }
  /** The client rejected a node's message as invalid and left that node. */
  | { readonly kind: 'refused'; readonly message: string }
  | { readonly kind: 'ended'; readonly code: string };

export interface WatchSession {
  /** Microseconds of virtual time. */
  readonly openedUs: number;
  /** The position to resume after; `undefined` if the node chooses the start. */
  readonly position: WatchPosition | undefined;
  /** In arrival order. */
  readonly observations: WatchObservation[];
  /** The number of batches read. Later ones were lost with the process. */
  readCount: number;
}

export interface WatchRecord extends Pick<WatcherPlan, 'prefix' | 'from' | 'previous'> {
  readonly name: string;
  readonly sessions: WatchSession[];
}
