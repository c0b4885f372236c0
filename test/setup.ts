// Runs before each test file. It seeds the property tests, fixes the date of test clusters, and records the file's CPU
// time if a variable asks for it.

import { appendFileSync, readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { afterAll, expect } from 'vitest';
import { testDefaults } from '../src/testing/cluster/defaults.js';
import { readSeed } from './seed.js';

const msPerClockTick = 10;

/** Includes the child processes that have exited, which only Linux reports. */
function readCpuMs(): number {
  const { user, system } = process.cpuUsage();
  const ownMs = (user + system) / 1_000;
  if (process.platform !== 'linux') return ownMs;
  const stat = readFileSync('/proc/self/stat', 'latin1');
  // The fields cutime and cstime of proc(5). The process name before them can contain spaces.
  const [childUser, childSystem] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(14, 16);
  return ownMs + (Number(childUser) + Number(childSystem)) * msPerClockTick;
}

fc.configureGlobal({ seed: readSeed() });

// Results must not depend on the day, and a short history exercises compaction.
Object.assign(testDefaults, { clusterStartMs: 0, exploreStartMs: 1_700_000_000_000, history: 'short' });

const cpuTimesPath = process.env['KVORUM_CPU_TIMES'];
if (cpuTimesPath) {
  const startMs = readCpuMs();
  // The hook that is registered first runs last, so the file's own hooks have stopped its processes by then.
  afterAll(() => appendFileSync(cpuTimesPath, `${Math.round(readCpuMs() - startMs)} ${expect.getState().testPath}\n`));
}
