// The events that the WAL and the data directory report. They are purely informational: no storage decision
// depends on a listener, and they state facts independently of how they are logged.

import type { LogIndex } from '../raft/types.js';

export type StorageEvent =
  /** A torn write was truncated after a crash. `lastIndex` is unknown while the log is still being read. */
  | {
      readonly kind: 'tornTailCut';
      readonly file: string;
      readonly fromOffset: number;
      readonly bytes: number;
      readonly lastIndex: LogIndex | undefined;
    }
  /** The disk has no space for the next segment. Reported once until space is available again. */
  | { readonly kind: 'logRoomLow'; readonly errno: string; readonly readySegments: number }
  | { readonly kind: 'logRoomAgain'; readonly path: string }
  /** The data directory was accessible to other users, and its permissions were restricted. */
  | { readonly kind: 'folderNarrowed'; readonly directory: string; readonly mode: string }
  /** The data directory is accessible to other users, and its permissions could not be changed. */
  | {
      readonly kind: 'folderOpenToOthers';
      readonly directory: string;
      readonly mode: string;
      readonly error: string;
    }
  /** An operation ran out of file descriptors and is being retried. Reported once per shortage. */
  | { readonly kind: 'descriptorsShort'; readonly action: string; readonly errno: string }
  | { readonly kind: 'descriptorsAgain' };
