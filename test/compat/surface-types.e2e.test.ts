// No exported type, member or parameter of a release disappears. Runs the TypeScript compiler, hence this tier.

import { expect, test } from 'vitest';
import { missingFrom } from './surface-report.js';
import { typeSurface } from './surface-types.js';
import { root } from '../e2e/doc-examples.js';

test('every type, member and parameter of the report still exists', () => {
  const surface = typeSurface(root);
  expect(missingFrom(surface, 'types')).toEqual([]);
  const removed = ['kvorum KvorumClient.put parameter 3', 'kvorum/server ServerOptions.chaosFolder'];
  expect(
    missingFrom(
      surface.filter((item) => !removed.includes(item)),
      'types',
    ),
  ).toEqual(removed);
});
