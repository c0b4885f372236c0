// Mutants of watches: which events are delivered, from which revision, and how a client resumes on another
// node.

import type { Mutant } from './mutant.js';

const hub = 'server/watch/hub.ts';
const bundle = 'server/watch/event-batch.ts';
const fromHistory = 'server/watch/catch-up.ts';
const subscription = 'client/watch/subscription.ts';

export const watchMutants: readonly Mutant[] = [
  {
    id: 'M30',
    name: 'a watch resumes at the revision it already has',
    edits: [
      {
        file: subscription,
        find: 'encodeWatchRequest({ ...this.query, from, revision, sub });',
        replace: 'encodeWatchRequest({ ...this.query, from, revision: Math.max(0, revision - 1), sub });',
      },
    ],
  },
  {
    id: 'M31',
    name: 'a watch drops events when its buffer is full',
    edits: [
      {
        file: hub,
        find: 'else if (watcher.isBlocked) this.markUnsynced(watcher, deliveryState);',
        replace: 'else watcher.isBlocked = false;',
      },
    ],
  },
  {
    id: 'W2',
    name: 'a partly delivered revision counts as fully delivered',
    edits: [{ file: bundle, find: 'sub: isWhole ? subRevisionMax : sub }', replace: 'sub: subRevisionMax }' }],
  },
  {
    id: 'W3',
    name: 'a history page read for one watcher is delivered to others from its start',
    edits: [{ file: hub, find: 'let at = batch.indexAfter(deliveryState.position);', replace: 'let at = 0;' }],
  },
  {
    id: 'W4',
    name: 'history is delivered although compaction has since removed part of it',
    edits: [
      {
        file: 'kv/reading/revisions.ts',
        find: 'const failure = error ?? findCompactedError(source, position);',
        replace: 'const failure = error;',
      },
    ],
  },
  {
    id: 'W5',
    name: 'a history page counts as delivered to a watcher whose buffer was full',
    edits: [
      {
        file: fromHistory,
        find: 'if (!watcher.isBlocked && !skipped.has(watcher)) {',
        replace: 'if (recipients.size > 0) {',
      },
    ],
  },
  {
    id: 'W6',
    name: 'a transaction is split into parts that are not marked as partial',
    edits: [
      {
        file: bundle,
        find: "frames.push({ kind: 'changes', revision, more: true, changes });",
        replace: "frames.push({ kind: 'changes', revision, more: false, changes });",
      },
    ],
  },
  {
    id: 'W7',
    name: 'a resync has no end marker',
    edits: [{ file: fromHistory, find: 'more: !isLast }', replace: 'more: true }' }],
  },
  {
    id: 'W8',
    name: 'a watcher is synced one revision too early',
    edits: [
      {
        file: fromHistory,
        find: 'if (revision === syncedRevision && sub === subRevisionMax) {',
        replace: 'if (revision >= syncedRevision - 1 && sub === subRevisionMax) {',
      },
    ],
  },
  {
    id: 'W10',
    name: 'a watch stays on a node that cannot confirm the latest revision',
    edits: [{ file: subscription, find: "if (frame.state === 'stalled') this.switchNode();", replace: '' }],
  },
  {
    id: 'W11',
    name: 'the position of a part is that of the whole revision',
    edits: [
      {
        file: subscription,
        find: 'this.cursor = more ? { revision, sub: changes.at(-1)?.sub } : { revision };',
        replace: 'this.cursor = { revision };',
      },
    ],
  },
];
