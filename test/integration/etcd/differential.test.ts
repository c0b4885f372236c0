// Runs the same operations on kvorum and etcd. All responses must match, except as listed in `differences`.
// Needs etcd in ETCD_BIN or on PATH: `npm run test:etcd`.

import { afterAll, expect, test } from 'vitest';
import { testCluster } from '../../../src/testing/index.js';
import { HashRng } from '../../../src/sim/world/hash-rng.js';
import { cleanUpAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import type { PlainResponse } from './responses.js';
import { Etcd } from './etcd.js';
import { runOnKvorum } from './kvorum.js';
import { randomOperation, type Operation } from './operations.js';

const seed = Number(process.env['KVORUM_TEST_SEED'] ?? 1);
const operations = Number(process.env['KVORUM_TEST_ETCD_OPERATIONS'] ?? 2_000);

afterAll(cleanUpAll);

/** The known differences, with kvorum's response in each case. */
const differences: readonly {
  readonly description: string;
  readonly instead: (operation: Operation, etcd: PlainResponse) => PlainResponse | undefined;
}[] = [
  {
    description: 'what is compacted already is compacted once more without an error: a repeat does no harm',
    instead: ({ kind }, etcd) =>
      kind === 'compact' && 'refused' in etcd && etcd.refused === 'COMPACTED' ? { revision: 0 } : undefined,
  },
  {
    description: 'a read of the past has the revision that was read, not the newest: the next page needs it',
    instead: (operation, etcd) =>
      'revision' in operation && operation.revision !== 0 && operation.kind !== 'compact' && 'revision' in etcd
        ? { ...etcd, revision: operation.revision }
        : undefined,
  },
];

function expectedOf(operation: Operation, etcd: PlainResponse): PlainResponse {
  return differences.reduce((response, { instead }) => instead(operation, response) ?? response, etcd);
}

/** An operation that kvorum rejected must not be applied on etcd alone. */
async function responseOfEtcd(etcd: Etcd, operation: Operation, kvorum: PlainResponse): Promise<PlainResponse> {
  const isRefused = operation.kind === 'txn' && 'refused' in kvorum;
  if (isRefused && (await etcd.refuses(operation.transaction))) return { refused: 'WRITTEN_TWICE' };
  return etcd.respond(operation);
}

describeWithProgram('etcd', 'compared with etcd', (program) => {
  test(`${operations} random operations get the same responses as on etcd`, async () => {
    await using cluster = await testCluster({ seed });
    const kv = cluster.client();
    const etcd = await Etcd.start(program);
    const prng = new HashRng(seed, 'operations for etcd');
    const met = new Map<string, number>();
    let revision = 0;
    for (let number = 1; number <= operations; number++) {
      const operation = randomOperation(prng, revision);
      const ours = await runOnKvorum(kv, operation);
      const theirs = await responseOfEtcd(etcd, operation, ours);
      if ('revision' in ours) revision = Math.max(revision, ours.revision);
      const kind = 'refused' in theirs ? theirs.refused : operation.kind;
      met.set(kind, (met.get(kind) ?? 0) + 1);
      const message = `seed ${seed}, operation ${number}: ${JSON.stringify(operation)}`;
      expect(ours, message).toEqual(expectedOf(operation, theirs));
    }
    // Every kind of outcome occurred, and most operations were not rejected.
    expect(Object.fromEntries(met)).toMatchObject({
      txn: expect.any(Number) as number,
      WRITTEN_TWICE: expect.any(Number) as number,
      COMPACTED: expect.any(Number) as number,
      FUTURE_REVISION: expect.any(Number) as number,
      compact: expect.any(Number) as number,
    });
    expect(met.get('txn')).toBeGreaterThan(operations / 4);
  });
});
