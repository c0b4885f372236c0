import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { RunClock } from '../../src/chaos/clock.js';
import type { NodeControl } from '../../src/chaos/control.js';
import { FaultInjector, type FaultRecord } from '../../src/chaos/faults/injector.js';
import { ProxiedLinks } from '../../src/chaos/links.js';

beforeEach(() => {
  vi.useFakeTimers();
});

afterEach(() => {
  vi.useRealTimers();
});

/**
 * Runs a rescue fault on a healthy cluster that elects a leader after `leaderAfterMs`, and returns its
 * outcome.
 */
async function rescue(leaderAfterMs: number): Promise<FaultRecord['done'][]> {
  const clock = new RunClock();
  const control: Pick<NodeControl, 'nodes' | 'backUpNewestNode' | 'destroyAll' | 'restore'> = {
    nodes: [],
    backUpNewestNode: ([nodeId = '']) => Promise.resolve({ nodeId, revision: 1 }),
    destroyAll: () => Promise.resolve(),
    restore: () => Promise.resolve(),
  };
  const outcomes: FaultRecord['done'][] = [];
  const injector = new FaultInjector({
    nodeIds: ['n1', 'n2', 'n3'],
    clientIds: [],
    control: control as NodeControl,
    links: new ProxiedLinks([], [], 1),
    clock,
    leader: () => (clock.nowNs() >= leaderAfterMs * 1e6 ? 'n1' : undefined),
    isHealthy: () => true,
    onRecord: ({ done }) => outcomes.push(done),
    onLoss: () => undefined,
  });
  const running = injector.run([{ id: 1, kind: 'rescue', atMs: 0, durationMs: 1, scope: 'all', dice: 1 }]);
  await vi.runAllTimersAsync();
  await running;
  return outcomes;
}

describe('the loss of a majority', () => {
  test('waits for a slow election', async () => {
    expect(await rescue(20_000)).toEqual(['done']);
  });

  test('is skipped if no leader is elected', async () => {
    expect(await rescue(Infinity)).toEqual(['skipped']);
  });
});
