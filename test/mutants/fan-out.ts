// Mutants of the delivery of one change to many watchers: what they share, and how their output is paced.

import type { Mutant } from './mutant.js';

const sharing = 'test/server/watch/watch-sharing.test.ts';
const sendQueue = 'test/transport/send-queue.test.ts';

const rows: readonly (readonly [
  name: string,
  file: string,
  find: string,
  replace: string,
  test: string,
  title: string,
])[] = [
  [
    'watchers share a payload although its revision ends for only one of them',
    'server/watch/event-batch.ts',
    '`${isWhole} ${changesCacheKey(',
    '`${changesCacheKey(',
    sharing,
    'a change is not shared between watchers that get it differently',
  ],
  [
    'a watcher that waited for memory is not woken',
    'server/watch/hub.ts',
    'for (const { sink } of waiting) sink.wake();',
    '',
    sharing,
    'without memory, large changes and history wait, and follow in order once there is some',
  ],
  [
    'a message is sent in the middle of a shared one',
    'transport/send-queue.ts',
    'if (this.isEmpty) this.sink.write(message, true);',
    'if (message.length > 0) this.sink.write(message, true);',
    sendQueue,
    'writes a shared part uncopied, a slice at a time, and later messages after it',
  ],
  [
    'a shared buffer counts for each connection',
    'transport/buffer-budget.ts',
    'bytes.length / (counts.get(bytes) ?? 1)',
    'bytes.length',
    sendQueue,
    'counts a buffer once, however many connections hold it',
  ],
  [
    'a backlog of streams is sent in one tick',
    'server/api/streams.ts',
    'if (!this.isPaused) this.serveCallers();',
    'this.serveCallers();',
    'test/server/api/streams.test.ts',
    'sends no more than its budget, however often it is flushed',
  ],
  [
    'a gRPC call ends before its queued responses',
    'http2/sender.ts',
    'outbox.queuedBytes === 0 && outbox.trailers !== undefined',
    'outbox.trailers !== undefined',
    'test/gateway/etcd/grpc.e2e.test.ts',
    'shared responses arrive whole and in order, before the status',
  ],
];

export const fanOutMutants: readonly Mutant[] = rows.map(([name, file, find, replace, test, title], at) => ({
  id: `FO${at + 1}`,
  name,
  edits: [{ file, find, replace }],
  test: { file: test, name: title },
}));
