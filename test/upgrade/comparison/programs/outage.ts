// Calls and commands while the cluster is unreachable or has no quorum, and after it has returned.

import type { KvorumClient } from '../../../../src/client/index.js';
import { until } from '../../../waiting.js';
import { outcomesOf, repeat } from '../results.js';
import type { Program, Run } from '../run.js';
import { fillLog, ordersOf, usersOf } from './samples.js';

const timeoutMs = 1_000;

const commands = [
  'put a b',
  'doctor',
  'revert --prefix users/ --from 1',
  'log untrim orders/ --from 1',
  'log retention orders/ 1d',
  'access user put ada',
];

/**
 * A refused call ends with TIMEOUT instead of UNAVAILABLE if a retry happens to be in flight at its deadline. Such calls
 * are repeated twice at most, so a version that always reports TIMEOUT still differs.
 */
async function stableOutcomesOf(call: (n: number) => Promise<unknown>): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    const outcomes = await outcomesOf(repeat(3, call));
    if (attempt === 3 || !/TIMEOUT\/\w+ \{cause\b/.test(outcomes)) return outcomes;
  }
}

/** Three calls of each kind, of which two wait for the first. */
async function observeFailures(run: Run, kv: KvorumClient, situation: string): Promise<void> {
  const isUnavailable = async (): Promise<boolean> =>
    (await outcomesOf([kv.get('a', { timeoutMs })])).includes('UNAVAILABLE');
  await until(isUnavailable, 'the client to notice the outage');
  const users = usersOf(kv);
  const options = { timeoutMs };
  // The waiters end first, so that none of them gets its turn at about its deadline.
  const queued = (n: number): { timeoutMs: number } => ({ timeoutMs: n === 0 ? 2 * timeoutMs : timeoutMs });
  const calls: Record<string, (n: number) => Promise<unknown>> = {
    put: () => kv.put('a', 'b', options),
    transact: () => kv.transact((tx) => tx.get('a'), options),
    update: (n) => kv.update('a', () => 'b', queued(n)),
    'indexed put': (n) => users.put('1', { email: '1' }, queued(n)),
    'indexed update': (n) => users.update('2', () => ({ email: '2' }), queued(n)),
    'indexed delete': (n) => users.delete('3', queued(n)),
    getBy: () => users.getBy('email', 'ada', options),
  };
  const running = Object.entries(calls).map(([name, call]) => [name, stableOutcomesOf(call)] as const);
  for (const [name, outcomes] of running) await run.uncountedStep(`${situation}, ${name}`, () => outcomes);
}

export const outage: Program = {
  name: 'outage',
  nodeCount: 2,
  async run(run) {
    await fillLog(run, 'orders/');
    const kv = await run.connect('operator', { endpointsOnly: true });
    const closing = await run.connectUntracked('operator', { endpointsOnly: true });
    await usersOf(kv).put('ada', { email: 'ada' });

    run.link.setRefusing(true);
    run.link.resetAll();
    await observeFailures(run, kv, 'unreachable');
    await run.uncountedStep('unreachable, close', async () => {
      const puts = outcomesOf(repeat(3, () => usersOf(closing).put('4', { email: '4' })));
      const updates = outcomesOf(repeat(3, () => closing.update('a', () => 'b')));
      await closing.close();
      return [await puts, await updates];
    });
    run.link.setRefusing(false);

    await run.cluster.stop('n2');
    await until(async () => (await kv.status()).leader === undefined, 'the leader to step down');
    const patientWrites = outcomesOf([
      ...repeat(20, (visits) => usersOf(kv).put('ada', { email: 'ada', visits })),
      ...repeat(20, () => kv.increment('counter')),
      ...repeat(20, (data) => ordersOf(run, kv).publish({ type: 'Placed', data })),
    ]);
    await observeFailures(run, kv, 'no quorum');
    const running = commands.map(
      (line) => [line, run.execute(`${line} --timeout 3s`, { select: () => undefined })] as const,
    );
    for (const [line, result] of running) await run.uncountedStep(`no quorum, ${line}`, () => result);

    run.cluster.start('n2', run.build);
    await run.uncountedStep('writes that have waited', async () => [
      await patientWrites,
      (await usersOf(kv).get('ada'))?.value,
      (await kv.get('counter'))?.text(),
      await usersOf(kv).count(),
    ]);
  },
};
