// Tests the progress that `kvorum start --join` prints while its node catches up.

import { expect, test } from 'vitest';
import { showCatchUp, type CatchUpSample } from '../../src/cli/terminal/catch-up.js';

const empty = { entriesBehind: 900, trouble: '', commitIndex: 0, appliedIndex: 0, snapshotBytes: 0 };

async function linesOf(inspectAt: (ms: number) => CatchUpSample | undefined): Promise<string[]> {
  const lines: string[] = [];
  let nowMs = 0;
  await showCatchUp({
    sample: () => Promise.resolve(nowMs < 60_000 ? inspectAt(nowMs) : expect.fail('it comes to an end')),
    wait: (ms) => Promise.resolve(void (nowMs += ms)),
    report: (line) => lines.push(line),
  });
  return lines;
}

test('prints a line every five seconds until the node keeps up with ongoing writes', async () => {
  const lines = await linesOf((ms) => {
    if (ms < 7_000) return { ...empty, trouble: 'receiving a snapshot', snapshotBytes: ms / 10 };
    return { ...empty, entriesBehind: 20, commitIndex: ms, appliedIndex: ms - 5 };
  });
  expect(lines).toEqual([
    'catching up: log index 0 of 900, 50 B of a snapshot received (the leader reports: receiving a snapshot)',
    'catching up: log index 0 of 900, 550 B of a snapshot received (the leader reports: receiving a snapshot)',
    'caught up with the cluster at log index 6995',
  ]);
});

test('prints why a node is stuck, until it is removed', async () => {
  const lines = await linesOf((ms) => (ms < 3_000 ? { ...empty, trouble: 'not responding' } : undefined));
  expect(lines).toEqual(['catching up: log index 0 of 900 (the leader reports: not responding)']);
});

test('prints the percentage and the time left of a snapshot, and of the log', async () => {
  const snapshotProgress = { percent: 40, leftMs: 180_000 };
  expect(await linesOf((ms) => (ms < 3_000 ? { ...empty, snapshotProgress } : undefined))).toEqual([
    'catching up: 40%, about 3 min left; log index 0 of 900',
  ]);
  const lines = await linesOf((ms) => ({ ...empty, appliedIndex: ms / 10 }));
  expect(lines[1]).toBe('catching up: 61%, about 4 s left; log index 550 of 900');
});
