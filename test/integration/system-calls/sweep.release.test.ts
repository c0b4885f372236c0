// Counts the system calls of each operation of real nodes, and then fails one per run.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { cleanUpAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import { faults, type FaultName } from './injector.js';
import { operations, prepareRigs, runPoint, type Rig } from './points.js';

/** The most calls that are failed per operation and fault. If there are more, they are evenly spaced. */
const pointsMax = Number(process.env['KVORUM_TEST_SWEEP_POINTS'] ?? 6);

/** If set, each test that passes leaves a file in this directory, and a later run skips that test. */
const progressDirectory = process.env['KVORUM_TEST_SWEEP_PROGRESS'];

const allFaults = Object.keys(faults) as FaultName[];
/** Every run opens and maps tables, and its node writes and syncs when it stops. */
const commonFaults: FaultName[] = ['open', 'shortage', 'mmap', 'write', 'fsync'];
const tableReadFaults: FaultName[] = ['open', 'shortage', 'read'];
/** An unmapped range makes over a thousand reads, which all take the same path through the code. */
const unmappedPointsMax = 40;
/** The faults whose calls occur in every run. Other calls come from background work, which a run may miss. */
const requiredFaults: Record<keyof typeof operations, readonly FaultName[]> = {
  get: commonFaults,
  range: commonFaults,
  'reverse range': commonFaults,
  count: commonFaults,
  watch: ['open', 'shortage', 'read', 'write', 'fsync'],
  backup: [...commonFaults, 'read'],
  write: commonFaults,
  'bulk write': allFaults,
  'garbage collection': commonFaults,
  restart: allFaults,
  'log recovery': ['open', 'shortage', 'read', 'write', 'fsync'],
  'snapshot sending': ['open', 'shortage', 'read'],
  'snapshot receiving': allFaults,
  'unmapped get': tableReadFaults,
  'unmapped range': tableReadFaults,
  'unmapped reverse range': tableReadFaults,
  'unmapped count': tableReadFaults,
  'unmapped backup': tableReadFaults,
  'unmapped write': tableReadFaults,
};

/** A test stops after this many failed points. It continues until then, because a rerun is slow. */
const reportedErrorsMax = 5;

afterAll(cleanUpAll);

describe.runIf(process.platform === 'linux')('a failed system call', () => {
  describeWithProgram('cc', 'never causes a wrong response or a lost write', (compiler) => {
    const createRig = prepareRigs(compiler);

    describe.concurrent.each(Object.entries(operations))('%s', (name, operation) => {
      let counted: Promise<[Rig, Record<FaultName, number>]> | undefined;
      async function count(): Promise<[Rig, Record<FaultName, number>]> {
        const rig = await createRig(operation);
        const { callCounts } = await runPoint(rig, operation, { fault: 'none', nth: 0 });
        expect(callCounts.open, 'the files that the operation opened').toBeGreaterThan(0);
        return [rig, callCounts];
      }

      test.for(allFaults)('fault %s', { concurrent: false }, async (fault, { skip }) => {
        const passedPath = progressDirectory && join(progressDirectory, `${name}, ${fault}`);
        if (passedPath && existsSync(passedPath)) skip('it has passed with the same inputs');
        const [rig, callCounts] = await (counted ??= count());
        const calls = callCounts[fault];
        const points = Math.min(calls, pointsMax, 'isUnmapped' in operation ? unmappedPointsMax : Infinity);
        let injected = 0;
        const errors: unknown[] = [];
        for (let at = 0; at < points && errors.length < reportedErrorsMax; at++) {
          const nth = Math.ceil(((at + 0.5) * calls) / points);
          // The number of calls varies a little between runs, so the last ones may not happen.
          const injector = await runPoint(rig, operation, { fault, nth }).catch((error) => void errors.push(error));
          if (injector?.failedPath !== undefined) injected++;
        }
        if (calls > 0) console.log(`${name}, ${fault}: ${calls} calls, ${points} points, ${injected} injected`);
        if (errors.length === reportedErrorsMax)
          console.log(`${name}, ${fault}: stopped after ${errors.length} errors`);
        if (errors.length > 0) throw new AggregateError(errors);
        if (requiredFaults[name as keyof typeof operations].includes(fault))
          expect(injected, 'the injected faults').toBeGreaterThan(0);
        if (passedPath) {
          mkdirSync(progressDirectory, { recursive: true });
          writeFileSync(passedPath, '');
        }
      });
    });
  });
});
