// Tests the attacker checker with misbehaving nodes, and a real cluster with an attacker.

import { describe, expect, it } from 'vitest';
import type { Input } from '../../src/raft/io.js';
import { AttackerChecker } from '../../src/sim/checkers/raft/attacker.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { forgeOpeningMessages, forgeryKinds } from '../../src/sim/world/attacker/forgeries.js';
import { encodeBootstrap } from '../../src/wire/commands/entry-codec.js';
import { decodePeerFrames, encodePeerFrames } from '../../src/wire/peers/codec.js';
import { planWith } from './regressions.js';

const clusterId = 'c'.repeat(32);
const members = ['n1', 'n2', 'n3'].map((nodeId, i) => ({
  nodeId,
  address: `${nodeId}:1`,
  instanceId: String(i).repeat(32),
}));

function checkerAfter(talk: (checker: AttackerChecker) => void): string[] {
  const violations = new Violations(() => 0);
  const checker = new AttackerChecker(violations, 'stranger', (nodeId) => nodeId !== 'empty');
  checker.recordSecrets({
    kind: 'bootstrap',
    bootstrap: encodeBootstrap({ clusterId, members, formatLevel: 1 }),
    secret: new Uint8Array(32).fill(9),
    formatLevel: 1,
    echoes: [],
  });
  checker.onEventStart();
  talk(checker);
  return violations.list.map(({ id, message }) => `${id}: ${message}`);
}

describe('a node contacted by an attacker', () => {
  const down: Input = { kind: 'peerDown', nowMs: 0, peer: 'n2' };

  it('may reject it, and handle its own links normally', () => {
    const found = checkerAfter((checker) => {
      checker.onReceived('stranger', 'n1');
      checker.onSentToAttacker('n1', { kind: 'refusal', code: 'noMember', message: 'n9 is not a member' });
      checker.onLinkClosed('n1', 'stranger', 'no proof');
      checker.onRaftStep('n1', { kind: 'timeout', nowMs: 0 });
      checker.onRaftStep('n2', down);
      checker.onEventStart();
      checker.onLinkClosed('n1', 'n2', 'a link that broke');
      checker.onRaftStep('n1', down);
    });
    expect(found).toEqual([]);
  });

  it('may accept its rejection while it has no data', () => {
    const found = checkerAfter((checker) => {
      checker.onReceived('stranger', 'empty');
      checker.onLinkClosed('empty', 'n2', 'the node has stopped');
    });
    expect(found).toEqual([]);
  });

  it('must not let it affect another link or Raft', () => {
    const found = checkerAfter((checker) => {
      checker.onReceived('stranger', 'n1');
      checker.onLinkClosed('n1', 'n2', 'replaced');
      checker.onRaftStep('n1', down);
    });
    expect(found).toEqual([
      expect.stringContaining('closed its link with n2'),
      expect.stringContaining('Raft received peerDown'),
    ]);
  });

  it('must not reveal what only members know', () => {
    const proof = { incarnation: 'a'.repeat(32), formatLevel: 1, currentTerm: 3, catchingUp: false };
    const found = checkerAfter((checker) => {
      checker.onSentToAttacker('n1', { kind: 'refusal', code: 'IDENTITY', message: `this is ${clusterId}` });
      checker.onLinkClosed('n1', 'stranger', `no ${'1'.repeat(32)} in term 7`);
      checker.onSentToAttacker('n1', { kind: 'proof', ...proof, proof: new Uint8Array(32) });
    });
    expect(found).toEqual([
      expect.stringContaining("the cluster's id"),
      expect.stringContaining('the instance id of n2'),
      expect.stringContaining('its Raft term'),
      expect.stringContaining('the node sent a proof'),
    ]);
  });
});

it('every forged frame is a valid peer frame', () => {
  for (const forgery of forgeryKinds) {
    for (let firstFrameIndex = 0; firstFrameIndex < 25; firstFrameIndex++) {
      for (const frames of forgeOpeningMessages(forgery, { from: 'n1', to: 'n2', term: 9, firstFrameIndex })) {
        const read = decodePeerFrames(encodePeerFrames(frames));
        expect(read.map(({ kind }) => kind)).toEqual(frames.map(({ kind }) => kind));
      }
    }
  }
});

it('a cluster is unaffected by an attacker that constantly dials and impersonates its members', () => {
  const visits = Array.from({ length: 400 }, (_, i): Fault => {
    const says = forgeryKinds[i % forgeryKinds.length] ?? 'refusal';
    return { kind: 'visit', atMs: 20 * i, node: i % 3, name: `n${(i % 4) + 1}`, says };
  });
  const fates = { machine: 'kill', unsynced: 'all', entries: 'all', afterEffects: 0 } as const;
  const faults: Fault[] = [
    ...visits,
    { kind: 'impostor', atMs: 2_500, untilMs: 7_000, node: 1, says: 'forgedProof' },
    { kind: 'crash', atMs: 3_000, node: 1, downMs: 2_000, ...fates },
  ];
  const plan = planWith(
    5,
    faults.sort((a, b) => a.atMs - b.atMs),
  );
  const { violations, coverage } = runSimulation(plan);
  expect(violations).toEqual([]);
  expect(coverage['stranger refused']).toBeGreaterThan(50);
  expect(coverage['stranger dialed']).toBeGreaterThan(1);
});
