// Mutants of the etcd API's KV, Watch and Lease services.

import { findTestFile } from '../tiers.js';
import type { Edit, Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, test: string, ...moreEdits: Edit[]];

function mutantsOf(prefix: string, service: string, rows: readonly Row[]): Mutant[] {
  return rows.map(([name, file, find, replace, test, ...moreEdits], at) => ({
    id: `${prefix}${at + 1}`,
    name,
    edits: [{ file: `gateway/etcd/${file}`, find, replace }, ...moreEdits],
    test: { file: findTestFile(`test/gateway/etcd/${service}`), name: test },
  }));
}

const stepsTest = 'each step sees the state before the transaction and the earlier steps, never the present';
const stalledStreamTest =
  'a stream reads nothing while its client stalls, and then continues at the revision of its start';

const stopTestFile = 'test/gateway/graceful-stop.e2e.test.ts';

export const etcdApiMutants: readonly Mutant[] = [
  {
    id: 'EGS1',
    name: 'a node stops without waiting for the requests in flight',
    edits: [{ file: 'server/server.ts', find: 'await network.drain(', replace: 'void network.drain(' }],
    test: {
      file: stopTestFile,
      name: 'a rolling restart fails no write of gRPC, JSON or HTTP, and applies each one once',
    },
  },
  {
    id: 'EGS2',
    name: 'a stop does not wait for uploads and large responses',
    edits: [
      {
        file: 'transport/drain.ts',
        find: '(this.expectsRequest() || this.countBusy() > 0) && performance.now() < endMs',
        replace: 'this.countBusy() < 0 && performance.now() < endMs',
      },
    ],
    test: {
      file: stopTestFile,
      name: 'a stop ends what waits without end at once, and finishes uploads and large responses',
    },
  },
  ...mutantsOf('ERS', 'range-stream', [
    [
      'a range stream reads on while its client stalls',
      'kv/range-stream.ts',
      'await out.waitForDrain();',
      'await Promise.resolve();',
      stalledStreamTest,
    ],
    [
      'the later pages of a range stream are of the latest revision',
      'kv/range-stream.ts',
      'revision: view.revision }, { reverse',
      'revision: view.context.cluster().revision }, { reverse',
      stalledStreamTest,
    ],
  ]),
  ...mutantsOf('EKV', 'kv', [
    [
      'the header of a range names the applied revision instead of the one that was read',
      'kv/service.ts',
      'context.buildHeader(latest.revision)',
      'context.buildHeader()',
      'the header, the keys and the count are of the revision that was read',
    ],
    [
      'a serializable read misses a write that this node has acknowledged',
      'kv/view.ts',
      'if (isSerializable) await awaitApplied(context, call, context.reportedRevision);',
      '',
      'a serializable read sees every write that this node has acknowledged',
    ],
    [
      'a lagging node reports a committed revision as a future one',
      'kv/range.ts',
      'request.serializable && request.revision <= context.cluster().revision',
      'request.serializable',
      'a revision that this node has not applied yet is not reported as a future one',
    ],
    [
      'a write that was applied is reported as compacted',
      'kv/writes.ts',
      '} catch { throw etcdErrors.timedOut; }',
      '} catch (error) { throw error; }',
      'a write whose response cannot be built is reported as timed out, not as compacted',
    ],
    [
      'a write with an unknown outcome is reported by its code',
      'errors.ts',
      "if (error.outcome !== 'none') return etcdErrors.timedOut;",
      '',
      'a write that may have taken effect is reported as timed out, whatever its code',
    ],
    [
      'the steps of a transaction see its later writes',
      'kv/txn.ts',
      'lastWrite === undefined ? revision : revision - 1',
      'revision',
      stepsTest,
    ],
    [
      'a transaction that wrote nothing reads the revision before it',
      'kv/txn.ts',
      'lastWrite === undefined ? revision : revision - 1',
      'revision - 1',
      'a branch without writes reads the revision at which the compares were evaluated',
    ],
    [
      'a transaction writes although its range is unreadable (etcd#18667)',
      'kv/txn-plan.ts',
      "return revision > 0 ? [{ kind: 'readable', revision }] : [];",
      'return [];',
      'a range of an unreadable revision rejects the writes beside it',
    ],
    [
      'the count of a page is of the present instead of the revision that was read',
      'kv/view.ts',
      "{ kind: 'count', start, end, revision,",
      "{ kind: 'count', start, end, revision: 0,",
      'the header, the keys and the count are of the revision that was read',
    ],
  ]),
  ...mutantsOf('EWA', 'watch', [
    [
      'a watch from now starts at what a lagging node has applied (etcd#20221)',
      'watch/stream.ts',
      'start === 0 || start - 1 > context.cluster().revision',
      'start - 1 > context.cluster().revision',
      'a watch from now gets no write that completed before it, also on a node that lags',
    ],
    [
      'the created response names a revision beyond undelivered events',
      'watch/stream.ts',
      'Math.min(applied, after)',
      'applied',
      'no header names a revision beyond what the watch has delivered',
    ],
    [
      'a revision is split over several responses',
      'watch/watcher.ts',
      'if (!run.isLastRevisionPartial) this.sendEvents(',
      'this.sendEvents(',
      'a response holds whole revisions, and nothing comes between its fragments',
    ],
    [
      'progress is reported for a watch that is catching up (etcd#15220)',
      'watch/watcher.ts',
      'this.handle?.syncedRevision()',
      'this.owner.context.cluster().revision',
      'a progress response never overtakes the events of a watch that is catching up',
    ],
    [
      'a stream that is not read keeps getting credit and events',
      'watch/watcher.ts',
      'if (!responses.isWritable) return this.owner.awaitWritable(this);',
      '',
      'a stream that is not read gets no more than its credit, and later everything once and in order',
      {
        file: 'gateway/local-callers.ts',
        find: 'if (this.transport.isWritable) return Infinity;',
        replace: 'return Infinity;',
      },
    ],
    [
      'a stalled node keeps its watch streams open',
      'watch/watcher.ts',
      "frame.kind === 'mark' && frame.state === 'stalled'",
      'false',
      'an isolated node ends its streams, with "no leader" only for hasleader',
    ],
    [
      'a create request relies on the read barrier of an earlier batch of its stream',
      'watch/stream.ts',
      'batch !== this.lastBatchPastReadBarrier',
      'this.lastBatchPastReadBarrier === undefined',
      'a create request never relies on a read barrier that began before it arrived',
    ],
  ]),
  {
    id: 'EWA9',
    name: 'a watch is reported as created before its access check has passed',
    edits: [
      {
        file: 'server/access/guarded-streams.ts',
        find: 'return this.source !== undefined;',
        replace: 'return true;',
      },
    ],
    test: {
      file: findTestFile('test/gateway/etcd/auth'),
      name: 'a watch is reported as created only once its access check has passed',
    },
  },
  ...mutantsOf('ELE', 'lease', [
    [
      'a failed keep-alive is reported as TTL 0 (patroni#3595)',
      'lease/keep-alive.ts',
      'Promise.all([this.keepAlive(ID, call), responded])',
      'Promise.all([this.keepAlive(ID, call).catch(() => ({ ID })), responded])',
      'a keep-alive that fails ends the stream instead of reporting TTL 0',
    ],
    [
      'a late keep-alive reports TTL 0 for a lease that exists',
      'lease/keep-alive.ts',
      'renewal.remainingMs > 0',
      'renewal.remainingMs >= 0',
      'a keep-alive reports the remaining time, and renews again if none remains',
    ],
  ]),
];
