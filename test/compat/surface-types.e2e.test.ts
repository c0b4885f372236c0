// A type, member or parameter of the previous release disappears only with an upgrade step. Runs the TypeScript
// compiler, hence this tier.

import { expect, test } from 'vitest';
import { findSurprises } from './intended-differences.js';
import { missingFrom } from './surface-report.js';
import { typeSurface } from './surface-types.js';
import { root } from '../e2e/doc-examples.js';

test('every type, member and parameter of the previous release exists or has an upgrade step', () => {
  const surface = typeSurface(root);
  const check = (items: string[]) => findSurprises('types', missingFrom(items, 'types'));
  expect(check(surface)).toEqual([]);
  const removed = ['kvorum KvorumClient.put parameter 3', 'kvorum/server ServerOptions.nodeId'];
  expect(check(surface.filter((item) => !removed.includes(item)))).toEqual(removed.map((item) => `types: ${item}`));
});
