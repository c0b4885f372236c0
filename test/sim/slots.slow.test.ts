// Tests session slots in a whole cluster: clients learn and use them across leader changes.

import { afterEach, expect, test, vi } from 'vitest';
import { usesSlot } from '../../src/kv/commands.js';
import { StateMachine } from '../../src/kv/state-machine.js';
import { testCluster } from '../../src/testing/index.js';

afterEach(() => {
  vi.restoreAllMocks();
});

test('clients write by slot, once each, while leaders crash and all nodes start again', async () => {
  const applied = vi.spyOn(StateMachine.prototype, 'applyEntry');
  await using c = await testCluster({ seed: 3 });
  const [ada, bob] = [c.client(), c.client()];
  // Every kind of response carries the slot.
  await ada.put('ada', 'first');
  await bob.txn({ success: [{ put: 'bob', value: 'first' }] });
  for (let round = 0; round < 3; round++) {
    const { revision } = c.status(c.leader);
    const writes = Array.from({ length: 20 }, () => [ada.put('ada', 'next'), bob.put('bob', 'next')]);
    await c.waitFor(() => c.status(c.leader).revision !== revision);
    const down = round < 2 ? [c.leader] : c.nodes;
    for (const node of down) c.crash(node);
    for (const node of down) c.restart(node);
    await Promise.all(writes.flat());
    await c.waitFor(() => c.isReady);
  }
  expect([(await ada.get('ada'))?.version, (await ada.get('bob'))?.version]).toEqual([61, 61]);
  await ada.close();
  const eve = c.client();
  await eve.put('eve', 'first');
  await eve.put('eve', 'next');
  c.check();

  const ways = applied.mock.calls.flatMap(([{ commands }]) =>
    commands.flatMap((command) => {
      if (command.kind !== 'client' || command.operation.kind !== 'put') return [];
      const { session, operation } = command;
      const way = usesSlot(session) ? `in slot ${session.slot}` : `${session.sequence} by id`;
      return `${operation.key} ${way}`;
    }),
  );
  expect(new Set(ways)).toEqual(
    new Set(['ada 1 by id', 'ada in slot 0', 'bob in slot 1', 'eve 1 by id', 'eve in slot 0']),
  );
});
