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
    id: 'M32',
    name: 'a progress notification is sent before its events',
    test: { file: 'test/server/watch/watch-hub.slow.test.ts', name: 'with small values' },
    edits: [
      {
        file: hub,
        find: 'const revision = isSynced ? this.syncedRevision : deliveredThrough(watcher.deliveryState);',
        replace: 'const revision = this.syncedRevision;',
      },
    ],
  },
  {
    id: 'W1',
    name: 'the position of all watchers advances only after delivery',
    test: { file: 'test/server/watch/watch-hub.slow.test.ts', name: 'with small values' },
    edits: [
      { file: hub, find: 'this.syncedRevision = revisions?.throughRevision ?? stateMachine.revision;', replace: '' },
      {
        file: hub,
        find: 'this.unsyncAll(before);',
        replace: 'this.unsyncAll(before); this.syncedRevision = stateMachine.revision;',
      },
      {
        file: hub,
        find: 'this.deliverToSynced(revisions, before);',
        replace: 'this.deliverToSynced(revisions, before); this.syncedRevision = revisions.throughRevision;',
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
    id: 'W9',
    name: 'a watch from a future revision receives earlier revisions',
    test: { file: 'test/server/watch/watch-hub.slow.test.ts', name: 'with small values' },
    edits: [
      { file: fromHistory, find: 'if (revision > syncedRevision) {', replace: 'if (revision < 0) {' },
      {
        file: fromHistory,
        find: 'if (revision === syncedRevision && sub === subRevisionMax) {',
        replace: 'if (revision >= syncedRevision && sub === subRevisionMax) {',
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
        find: 'const position = more ? { revision, sub: changes.at(-1)?.sub } : { revision };',
        replace: 'const position = { revision };',
      },
    ],
  },
  {
    id: 'W12',
    name: "a watch starts after the node's local revision, not the cluster's latest",
    test: {
      file: 'test/server/watch/watch-hub.slow.test.ts',
      name: 'a watch from now starts at the read barrier, not at the revision its node had when it was opened',
    },
    edits: [
      {
        file: hub,
        find: 'watcher.cancelReadBarrier = this.options.awaitReadBarrier(() => {',
        replace: '((beginWatch: () => void) => beginWatch())(() => {',
      },
    ],
  },
  {
    id: 'W13',
    name: 'an interrupted resync is resumed as history',
    test: { file: 'test/client/watch.e2e.test.ts', name: 'goes on with a resync when history is compacted' },
    edits: [
      {
        file: subscription,
        find: 'this.cursor = { revision };\n    }\n    const position',
        replace: '}\n    this.cursor = { revision };\n    const position',
      },
      { file: subscription, find: 'this.snapshotReason ??= frame.reason;', replace: '' },
    ],
  },
  {
    id: 'W14',
    name: 'a watcher skips the revisions that were applied during its last read of history',
    test: {
      file: 'test/server/watch/watch-catch-up.test.ts',
      name: 'a watcher becomes synced although a write arrives during its last read, and gets that write',
    },
    edits: [{ file: fromHistory, find: '[...page.versions, ...newest.versions]', replace: 'page.versions' }],
  },
  {
    id: 'W15',
    name: 'a record of history is taken for the next of its revision although its key shows a gap',
    test: {
      file: 'test/kv/history-page.test.ts',
      name: 'records keep their positions where others of their revision were removed',
    },
    edits: [
      { file: 'kv/reading/history-page.ts', find: 'byte < 0x80 ? last === byte : last >= 0x80', replace: 'true' },
    ],
  },
  {
    id: 'W16',
    name: 'a page of history ends at the first record whose position cannot be inferred',
    test: {
      file: 'test/kv/history-page.test.ts',
      name: 'a page has the positions of its records, and needs a second read only if revisions were skipped',
    },
    edits: [
      {
        file: 'kv/reading/history-page.ts',
        find: 'versions.length === records.length ? versions : undefined',
        replace: 'versions',
      },
    ],
  },
  {
    id: 'W17',
    name: 'an etcd watch whose access check had to wait is never reported as created',
    test: { file: 'test/gateway/etcd/auth.slow.test.ts', name: 'after its access check had to wait' },
    edits: [{ file: 'server/api/streams.ts', find: 'stream.isOpening = false;', replace: '' }],
  },
  {
    id: 'W18',
    name: 'an etcd watch that waited for the rate limit is never reported as created',
    test: {
      file: 'test/gateway/etcd/auth.slow.test.ts',
      name: 'watches beyond the rate limit of their user are created later',
    },
    edits: [{ file: 'gateway/watches.ts', find: 'opening.transport?.ignoresProgress === true', replace: 'false' }],
  },
];
