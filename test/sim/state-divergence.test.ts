// Tests state divergence that no record check can see. The nodes detect it, and the wrong one stops and is
// rebuilt.

import { describe, expect, it } from 'vitest';
import type { NodeEvent } from '../../src/server/events.js';
import type { Message } from '../../src/raft/messages.js';
import type { LoopInput } from '../../src/server/replica/loop.js';
import { World } from '../../src/sim/run/world.js';
import type { Machine } from '../../src/sim/world/machine/machine.js';
import { planWith } from './regressions.js';

class Fixture {
  readonly world = new World(planWith(5, []), 'words');
  private readonly seen: { readonly who: string; readonly event: NodeEvent }[] = [];

  constructor() {
    // One for all machines.
    const context = this.world.machines[0]?.['context'] as { onNodeEvent(from: Machine, event: NodeEvent): void };
    const { onNodeEvent } = context;
    context.onNodeEvent = (from, reported) => {
      this.seen.push({ who: from.name, event: reported });
      onNodeEvent(from, reported);
    };
  }

  get leader(): Machine | undefined {
    return this.world.machines.find(({ node }) => node?.raft?.role === 'leader');
  }

  /** Whether all machines have this value, and it is equal. */
  isSame(figureOf: (machine: Machine) => unknown): boolean {
    const stats = new Set(this.world.machines.map(figureOf));
    return stats.size === 1 && !stats.has(undefined);
  }

  /** Runs events until `what` holds. Returns false if it does not within `forMs`. */
  until(what: () => boolean, forMs = 20_000): boolean {
    const { scheduler } = this.world;
    const untilUs = scheduler.nowUs + forMs * 1_000;
    while (!what()) if (this.world.step(untilUs) === undefined) return false;
    return true;
  }

  reported(kind: NodeEvent['kind']): { readonly who: string; readonly event: NodeEvent }[] {
    return this.seen.filter(({ event }) => event.kind === kind);
  }

  /** Alters the node's state, so that its hash differs for every later entry. */
  corrupt({ node }: Machine): void {
    const stateMachine = node?.stateMachine ?? expect.unreachable('the node is not running');
    const applied = stateMachine['appliedState'];
    stateMachine['appliedState'] = { ...applied, stateHashLow: (applied.stateHashLow ^ 1) >>> 0 };
    const proposals = [{ kind: 'noop' as const, payload: new Uint8Array() }];
    const leader = this.leader?.node as unknown as { replica: { loop: { step(input: LoopInput): void } } };
    leader.replica.loop.step({ kind: 'propose', proposals });
  }
}

describe('a member with a diverged state', () => {
  it.each([
    ['a follower', false],
    ['the leader', true],
  ])('%s stops, is rebuilt, and all agree again', (_, isLeader) => {
    const fixture = new Fixture();
    const { machines } = fixture.world;
    const atRest = (): boolean =>
      fixture.leader !== undefined && fixture.isSame(({ node }) => node?.stateMachine?.stateHash);
    expect(fixture.until(atRest)).toBe(true);
    fixture.until(() => false, 3_000);
    expect(fixture.reported('stateHashesDiffer')).toEqual([]);
    const wrong = machines.find((machine) => (machine === fixture.leader) === isLeader);
    if (wrong === undefined) throw new Error('there is no node to corrupt');
    fixture.corrupt(wrong);
    expect(fixture.until(() => fixture.reported('damageNoted').length > 0)).toBe(true);
    // The divergence is recorded for the next start before anything else happens, and the node stops serving.
    expect(fixture.reported('nodeFailed')).toEqual([]);
    expect(wrong.node?.raft?.role).toBe(isLeader ? 'leader' : 'follower');
    let reason: string | undefined;
    wrong.node?.checkReadiness((description) => (reason = description));
    expect(reason).toMatch(/^the node is stopping/);
    expect(fixture.until(() => fixture.reported('nodeFailed').length > 0)).toBe(true);
    expect(fixture.reported('nodeFailed')).toMatchObject([{ who: wrong.name, event: { code: 'DIVERGED' } }]);
    const alarmed = (): number => new Set(fixture.reported('stateHashesDiffer').map(({ who }) => who)).size;
    expect(fixture.until(() => alarmed() === 3)).toBe(true);
    if (isLeader) expect(fixture.leader, 'it has handed over').not.toBe(wrong);
    expect(fixture.until(() => fixture.reported('votesAgain').length > 0)).toBe(true);
    expect(fixture.reported('votesAgain')).toMatchObject([{ who: wrong.name }]);
    const isOver = (): boolean => machines.every(({ node }) => node?.status().difference === undefined);
    expect(fixture.until(() => atRest() && isOver())).toBe(true);
    expect(fixture.reported('nodeFailed')).toHaveLength(1);
  });

  it('accepts no more writes if it leads and no peer takes over', () => {
    const fixture = new Fixture();
    expect(fixture.until(() => (fixture.leader?.node?.stateMachine?.appliedIndex ?? 0) > 1)).toBe(true);
    const { leader: wrong } = fixture;
    if (wrong === undefined) throw new Error('there is no leader');
    fixture.corrupt(wrong);
    expect(fixture.until(() => fixture.reported('damageNoted').length > 0)).toBe(true);
    const { replica, services } = wrong.node as unknown as {
      services: { requestService: { checkWrite(command: object): unknown } };
      replica: { raft: { state: { role: { transfer: unknown } } } };
    };
    // Raft does this when the transfer target does not respond in time.
    replica.raft.state.role.transfer = undefined;
    expect(wrong.node?.raft?.role).toBe('leader');
    const operation = { kind: 'put', key: 'k', value: new Uint8Array() };
    expect(services.requestService.checkWrite({ operation })).toMatchObject({ code: 'NOT_LEADER' });
  });
});

describe('a member that gets one report of a conflicting history', () => {
  it('keeps running, because it may be a bit flip', () => {
    const fixture = new Fixture();
    const hasBegun = (): boolean =>
      fixture.leader !== undefined && fixture.isSame(({ node }) => node?.stateMachine?.stateHash);
    expect(fixture.until(hasBegun)).toBe(true);
    fixture.until(() => false, 1_000);
    const { leader } = fixture;
    const follower = fixture.world.machines.find((machine) => machine !== leader);
    const { replica } = follower?.node as unknown as { replica: { receive(message: Message): void } };
    const { currentTerm: term, commitIndex } = leader?.node?.raft ?? { currentTerm: 0, commitIndex: 0 };
    replica.receive({
      kind: 'appendEntries',
      from: leader?.name ?? '',
      to: follower?.name ?? '',
      term,
      prevLogIndex: commitIndex,
      prevLogTerm: term - 1,
      entries: [],
      leaderCommit: commitIndex,
    });
    fixture.until(() => false, 3_000);
    expect(fixture.reported('nodeFailed')).toEqual([]);
    expect(fixture.isSame(({ node }) => node?.stateMachine?.stateHash)).toBe(true);
  });
});
