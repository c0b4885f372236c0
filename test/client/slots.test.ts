// When the engine names a session by its slot, and when by its id.

import { describe, expect, test } from 'vitest';
import { usesSlot } from '../../src/kv/commands.js';
import { commandLevels } from '../../src/kv/format-level.js';
import type { ClusterNode } from './fake-cluster.js';
import { Harness } from './harness.js';

function node(harness: Harness, index: number): ClusterNode {
  return harness.cluster.nodes[index] as ClusterNode;
}

describe('slots', () => {
  const waysTo = (harness: Harness, index: number): string[] =>
    node(harness, index).writes.map(({ session }) => {
      return `${session.sequence} by ${usesSlot(session) ? 'slot' : 'id'}`;
    });
  const putOne = (harness: Harness, value: string): void => {
    const call = harness.put('key', value);
    harness.world.run(100);
    expect(call.verdict).toBe('OK');
  };

  test('name a session from its first response on, at the next leader too', () => {
    const harness = new Harness();
    putOne(harness, 'a');
    harness.cluster.commitMs = () => 50;
    const call = harness.put('key', 'b');
    harness.world.run(10);
    harness.cluster.electLeader(node(harness, 1), () => true);
    harness.world.run(500);
    expect([call.verdict, harness.cluster.effects.get('b')]).toEqual(['OK', 1]);
    expect([waysTo(harness, 0), waysTo(harness, 1)]).toEqual([['1 by id', '2 by slot'], ['2 by slot']]);
  });

  test('are not kept for the next session, and learned from any of its responses', () => {
    const harness = new Harness();
    putOne(harness, 'a');
    putOne(harness, 'b');
    harness.world.run(46_000);
    // The response to the next session's first write is lost.
    harness.cluster.commitMs = () => 50;
    const unreceived = harness.put('key', 'c', 30);
    harness.world.run(100);
    expect(unreceived.verdict).toBe('TIMEOUT unknown');
    putOne(harness, 'd');
    putOne(harness, 'e');
    expect(waysTo(harness, 0)).toEqual(['1 by id', '2 by slot', '1 by id', '2 by id', '3 by slot']);
    const ids = node(harness, 0).writesById.map(({ session }) => session.sessionId);
    expect(ids.map((id) => ids.indexOf(id))).toEqual([0, 0, 2, 2, 2]);
  });

  test('are not sent to a node of a version that could not read them', () => {
    const harness = new Harness();
    node(harness, 1).versions = { formatLevelMax: commandLevels.sessionSlot - 1 };
    for (const index of [0, 1, 2]) {
      harness.cluster.electLeader(node(harness, index));
      harness.world.run(50);
      putOne(harness, `first at ${index}`);
      putOne(harness, `second at ${index}`);
    }
    expect([0, 1, 2].map((index) => waysTo(harness, index))).toEqual([
      ['1 by id', '2 by slot'],
      ['3 by id', '4 by id'],
      ['5 by id', '6 by slot'],
    ]);
  });
});
