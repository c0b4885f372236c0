// Which restored cluster of the same origin a client accepts as the successor of its own.

import { expect, test } from 'vitest';
import { RestoreLineage } from '../../src/client/engine/context.js';

test('a client accepts only a later cluster whose revisions it has not seen, and never one that it left', () => {
  const lineage = new RestoreLineage();
  lineage.recordHello({ clusterId: 'b', earlierIds: ['a'], compactedRevision: 100 });
  const c = { clusterId: 'c', earlierIds: ['a'], compactedRevision: 200 };
  expect(lineage.isLaterRestore(c, 150)).toBe(true);
  expect(lineage.isLaterRestore(c, 250)).toBe(false);
  expect(lineage.isLaterRestore({ ...c, compactedRevision: 50 }, 0)).toBe(false);
  expect(lineage.isLaterRestore({ clusterId: 'c', earlierIds: ['a'] }, 0)).toBe(false);
  expect(lineage.isLaterRestore({ ...c, earlierIds: ['x'] }, 0)).toBe(false);
  lineage.markSuperseded('b');
  lineage.recordHello(c);
  expect(lineage.isLaterRestore({ ...c, clusterId: 'b', compactedRevision: 300 }, 0)).toBe(false);
});
