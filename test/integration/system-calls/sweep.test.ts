// Fails a few chosen system calls of real nodes. sweep.release.test.ts fails all of them.

import { afterAll, describe, expect, test } from 'vitest';
import { cleanUpAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import type { Point } from './injector.js';
import { operations, prepareRigs, runPoint } from './points.js';

type OperationName = keyof typeof operations;

const shortForm: readonly [OperationName, Point][] = [
  ['count', { fault: 'open', nth: 1, pathPart: '.ldb' }],
  ['range', { fault: 'mmap', nth: 1 }],
  // With mapped tables, a range makes at most one read.
  ['unmapped range', { fault: 'read', nth: 300 }],
  ['watch', { fault: 'read', nth: 1, pathPart: '.ldb' }],
  ['write', { fault: 'fsync', nth: 2 }],
  ['bulk write', { fault: 'shortage', nth: 1, pathPart: '.ldb' }],
];

afterAll(cleanUpAll);

describe.runIf(process.platform === 'linux')('a failed system call', () => {
  describeWithProgram('cc', 'never causes a wrong response or a lost write', (compiler) => {
    const createRig = prepareRigs(compiler);

    test.each(shortForm)('%s with %j', async (name, point) => {
      const { failedPath } = await runPoint(await createRig(operations[name]), operations[name], point);
      expect(failedPath).toBeDefined();
    });
  });
});
