// The checker of verdicts passes a correct cluster, and fails each kind of wrong verdict.

import { afterEach, expect, test, vi } from 'vitest';
import { ServerNode } from '../../src/server/node.js';
import { Availability } from '../../src/server/replica/availability/availability.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { runSimulation, type SimulationResult } from '../../src/sim/run/simulator.js';

afterEach(() => void vi.restoreAllMocks());

const safetyMs = 55_000;
const hungLog = (node: number): Fault => ({ kind: 'hungLog', node, atMs: 8_000, forMs: 45_000 });

/** Three nodes and one client. */
function run(faults: readonly Fault[]): SimulationResult {
  const plan = planOf(3, { shape: 'verdicts' });
  const operations = plan.operations.filter(({ client, atMs }) => client === 0 && atMs < safetyMs);
  const few = { machines: plan.machines.slice(0, 3), watchers: [], leaseholders: [] };
  return runSimulation({ ...plan, ...few, safetyMs, operations, faults });
}

function expectViolation({ violations }: SimulationResult, text: string): void {
  expect(violations[0]).toMatchObject({ id: 'verdict', message: expect.stringContaining(text) as string });
}

function replaceWarnings(trouble: string): void {
  const { status } = Object.getOwnPropertyDescriptors(ServerNode.prototype);
  vi.spyOn(ServerNode.prototype, 'status').mockImplementation(function (this: ServerNode) {
    return { ...(status.value?.call(this) ?? expect.fail()), trouble };
  });
}

test('a correct cluster passes a trial, and explains an outage', () => {
  const trial = run([{ kind: 'hungStore', node: -1, atMs: 8_000, forMs: 1_000 }]);
  expect([trial.violations, trial.coverage['tolerated failure tested']]).toEqual([[], 1]);
  const outage = run([hungLog(0), hungLog(1)]);
  expect(outage.violations).toEqual([]);
  expect(outage.coverage['outage explained by a warning']).toBeGreaterThan(0);
});

test('a cluster fails if every voter that responds counts as available', () => {
  const available = { isResponding: true, isAvailable: true, fault: undefined, isShortOfSpace: false };
  vi.spyOn(Availability.prototype, 'assess').mockReturnValue(() => available);
  // A leader with a hung log steps down and falls silent, so the log must be a follower's. One of the two is.
  const first = run([hungLog(1)]);
  expectViolation(
    first.violations.length > 0 ? first : run([hungLog(2)]),
    'tolerates a failure, but no write succeeded',
  );
});

test('a cluster fails if it ignores a link that is cut between its followers', () => {
  // One of the three links is the one between the followers.
  const runCuts = (): SimulationResult['violations'] =>
    [
      ['n1', 'n2'],
      ['n1', 'n3'],
      ['n2', 'n3'],
    ].flatMap(
      ([one = '', other = '']) =>
        run([
          {
            kind: 'cut',
            atMs: 8_000,
            untilMs: 53_000,
            ways: [
              [one, other],
              [other, one],
            ],
          },
        ]).violations,
    );
  expect(runCuts()).toEqual([]);
  vi.spyOn(Availability.prototype, 'missingLinks', 'get').mockReturnValue([]);
  expect(runCuts()[0]?.message).toContain('tolerates a failure, but no write succeeded');
});

test('a cluster fails if it is silent about an outage', () => {
  replaceWarnings('');
  expectViolation(run([hungLog(0), hungLog(1)]), 'no warning names a faulty node');
});

test('a cluster fails if it warns without a fault', () => {
  replaceWarnings('the disk is slow');
  expectViolation(run([]), 'warns without a fault');
});
