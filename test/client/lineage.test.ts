// Which restored cluster of the same origin a client accepts as the successor of its own.

import { expect, test } from 'vitest';
import { Lineage } from '../../src/client/engine/context.js';

test('a client accepts only a later cluster whose revisions it has not seen, and never one that it left', () => {
  const lineage = new Lineage();
  lineage.accepted({ clusterId: 'b', earlierIds: ['a'], compactedRevision: 100 });
  const c = { clusterId: 'c', earlierIds: ['a'], compactedRevision: 200 };
  expect(lineage.isLaterSibling(c, 150)).toBe(true);
  expect(lineage.isLaterSibling(c, 250)).toBe(false);
  expect(lineage.isLaterSibling({ ...c, compactedRevision: 50 }, 0)).toBe(false);
  expect(lineage.isLaterSibling({ clusterId: 'c', earlierIds: ['a'] }, 0)).toBe(false);
  expect(lineage.isLaterSibling({ ...c, earlierIds: ['x'] }, 0)).toBe(false);
  lineage.left('b');
  lineage.accepted(c);
  expect(lineage.isLaterSibling({ ...c, clusterId: 'b', compactedRevision: 300 }, 0)).toBe(false);
});
