// Format upgrades: what the leader checks before proposing one, and how it responds. Also the level checks on
// incoming commands and entries.

import { describe, expect, test } from 'vitest';
import { currentFormatSupport, type FormatSupport } from '../../../src/kv/format-level.js';
import type { Message } from '../../../src/raft/messages.js';
import type { LogEntry } from '../../../src/raft/types.js';
import { checkEntryFormatLevels, checkPayloads } from '../../../src/server/replica/entry-checks.js';
import { checkCommandLevel } from '../../../src/server/api/level-check.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { ExpiryProposer } from '../../../src/server/replica/expiry.js';
import { FormatUpgrade } from '../../../src/server/api/format-upgrade.js';
import { stateFormatLevel } from '../../../src/server/replica/format-level.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import type { LoopInput } from '../../../src/server/replica/loop.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { decodeEntryPayload, encodeEntryPayload } from '../../../src/wire/commands/entry-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { command, put } from '../../kv/helpers.js';
import { FakeCaller } from './websocket-world.js';

const newer: FormatSupport = { ...currentFormatSupport, formatLevelMax: 3 };
const times = { clusterTimeMs: 5, wallTimeMs: 6 };

/** Node n1 of three leads at level 1. All three support levels up to 3. */
class Bench {
  readonly state = { formatLevel: 1 };
  readonly raft = { role: 'leader' as 'leader' | 'follower', isTransferring: false, leaderId: 'n1' };
  readonly known = new Map<string, number>([
    ['n2', 3],
    ['n3', 3],
  ]);
  readonly proposed: Uint8Array[] = [];
  readonly events: NodeEvent[] = [];
  readonly caller = new FakeCaller();
  readonly raise: FormatUpgrade;
  isFull = false;
  private requestId = 0;

  constructor(formatSupport: FormatSupport = newer) {
    const ids = ['n1', 'n2', 'n3'];
    const members = ids.map((nodeId) => ({ nodeId, address: `${nodeId}:1` }));
    const step = (input: LoopInput): unknown => {
      if (input.kind !== 'propose') return expect.unreachable(input.kind);
      if (this.isFull) return { proposalResult: { accepted: false, reason: 'uncommittedLimit' } };
      this.proposed.push(...input.proposals.map(({ payload }) => payload));
      return { proposalResult: { accepted: true, term: 7, firstIndex: 40 } };
    };
    const { state } = this;
    const context = {
      env: { report: (event: NodeEvent) => void this.events.push(event) },
      get formatLevel() {
        return state.formatLevel;
      },
      nodeId: 'n1',
      view: { members },
      formatSupport,
      raft: this.raft,
      loop: { step: step as never },
      peers: { peerFormatLevelMax: (peer: string) => this.known.get(peer) },
    };
    this.raise = new FormatUpgrade(context, { nextEntryTimes: () => times });
  }

  request(level: number): void {
    const requestId = ++this.requestId;
    this.raise.handleRequest(this.caller, { kind: 'raiseFormat', requestId, timeoutMs: 1_000, level });
  }

  /** The responses so far: the level, or an error's code and message. */
  take(): string[] {
    return this.caller.responses.splice(0).map((frame) => {
      if (frame.kind === 'formatRaised') return `${frame.requestId} at ${frame.formatLevel}`;
      return frame.kind === 'error' ? `${frame.code} ${frame.outcome}: ${frame.message}` : frame.kind;
    });
  }
}

describe('a format upgrade', () => {
  test('is proposed as an entry of the new level, and confirmed once it is applied', () => {
    const bench = new Bench();
    bench.request(3);
    const [payload] = bench.proposed;
    if (payload === undefined) return expect.unreachable();
    expect(decodeEntryPayload(payload, newer)).toEqual({
      formatLevel: 3,
      times,
      commands: [{ kind: 'raiseFormat', level: 3 }],
    });
    bench.raise.onEntryApplied(39, 7);
    expect(bench.take()).toEqual([]);
    bench.state.formatLevel = 3;
    bench.raise.onEntryApplied(40, 7);
    bench.raise.onEntryApplied(41, 7);
    expect(bench.take()).toEqual(['1 at 3']);
  });

  test('is rejected while another is pending', () => {
    const bench = new Bench();
    bench.request(2);
    bench.request(3);
    expect(bench.take()).toEqual([
      expect.stringMatching(/^UNAVAILABLE none: another format upgrade .* wait for it to finish$/),
    ]);
    expect(bench.proposed).toHaveLength(1);
    bench.raise.onEntryApplied(40, 7);
    bench.request(3);
    expect(bench.proposed).toHaveLength(2);
  });

  test('fails when its entry is overwritten or leadership is lost', () => {
    const bench = new Bench();
    bench.request(2);
    bench.raise.onEntryApplied(40, 8);
    expect(bench.take()).toEqual([expect.stringMatching(/^NOT_LEADER none: .*the leader changed/)]);
    bench.request(2);
    bench.raise.onLeadershipEnded();
    bench.raise.onLeadershipEnded();
    bench.raise.onEntryApplied(40, 7);
    expect(bench.take()).toEqual([expect.stringMatching(/^NOT_LEADER unknown: .*kvorum status/)]);
  });

  test('to the current level succeeds, since it may be a retry', () => {
    const bench = new Bench();
    bench.state.formatLevel = 2;
    bench.request(2);
    expect(bench.take()).toEqual(['1 at 2']);
    expect(bench.proposed).toEqual([]);
  });

  test('is reported once on every member when its level changes', () => {
    const bench = new Bench();
    bench.raft.role = 'follower';
    bench.raise.onEntryApplied(39, 7);
    expect(bench.events).toEqual([]);
    bench.state.formatLevel = 3;
    bench.raise.onEntryApplied(40, 7);
    bench.raise.onEntryApplied(41, 7);
    expect(bench.events).toEqual([{ kind: 'formatRaised', from: 1, to: 3, index: 40 }]);
  });

  const refused: [name: string, words: RegExp, (bench: Bench) => void, level: number][] = [
    [
      'on a follower',
      /^NOT_LEADER none: node n1 is not the leader; the leader is node n1$/,
      (bench) => (bench.raft.role = 'follower'),
      2,
    ],
    ['while leadership is handed over', /^NOT_LEADER none/, (bench) => (bench.raft.isTransferring = true), 2],
    ['to a lower one', /cannot downgrade .* level 2 to 1$/, (bench) => (bench.state.formatLevel = 2), 1],
    [
      'above the own software',
      /^UNSUPPORTED none: cannot upgrade to format level 4: the leader, node n1, .* up to 3; upgrade/,
      () => undefined,
      4,
    ],
    [
      'while a member is missing',
      /^UNAVAILABLE none: not connected to n2, n3: .*; start them$/,
      (bench) => bench.known.clear(),
      2,
    ],
    [
      'while a member is too old, also if another one is missing',
      /^UNSUPPORTED none: format level 3 is not supported by n2 \(up to 2\): upgrade the software/,
      (bench) => void bench.known.set('n2', 2).delete('n3'),
      3,
    ],
    ['that the log cannot take', /^OVERLOADED none/, (bench) => (bench.isFull = true), 2],
  ];
  test.each(refused)('is rejected %s', (_name, message, prepare, level) => {
    const bench = new Bench();
    prepare(bench);
    bench.request(level);
    expect(bench.take()).toEqual([expect.stringMatching(message)]);
    expect(bench.proposed).toEqual([]);
    const code = message.source.match(/^\^([A-Z_]+)/)?.[1] ?? 'UNSUPPORTED';
    expect(bench.events).toEqual([{ kind: 'formatRaiseRefused', level, code, reason: expect.stringMatching(/./) }]);
    // Nothing is left pending.
    bench.raise.onEntryApplied(40, 7);
    expect(bench.take()).toEqual([]);
  });
});

test('the level of a state is at least the bootstrap level, even before that entry is applied', () => {
  expect(stateFormatLevel({ formatLevel: 2 }, { formatLevel: 1 })).toBe(2);
  expect(stateFormatLevel({ formatLevel: 2 }, { formatLevel: 3 })).toBe(3);
  expect(stateFormatLevel({ formatLevel: 2 }, undefined)).toBe(2);
});

describe('a command of a higher level', () => {
  const ahead: FormatSupport = { formatLevelMax: 2, commandLevels: { ...currentFormatSupport.commandLevels, put: 2 } };
  const older: FormatSupport = { ...currentFormatSupport, formatLevelMax: 1 };
  const bytes = encodeCommand(command(put('k', 'v'), 1));
  const entriesOf = (level: number): LogEntry[] => [
    { index: 1, term: 1, kind: 'noop', payload: new Uint8Array() },
    { index: 2, term: 1, kind: 'command', payload: encodeEntryPayload(times, level, [bytes]) },
  ];
  const appendOf = (level: number): Extract<Message, { kind: 'appendEntries' }> => ({
    kind: 'appendEntries',
    from: 'n2',
    to: 'n1',
    term: 1,
    prevLogIndex: 0,
    prevLogTerm: 0,
    leaderCommit: 0,
    entries: entriesOf(level),
  });

  test('is rejected before it is proposed, with a message that names kvorum upgrade', () => {
    const given = command(put('k', 'v'), 1);
    if (given.kind !== 'client') return expect.unreachable();
    expect(checkCommandLevel(given, 2, true, ahead)).toBeUndefined();
    expect(checkCommandLevel(given, 2, false, ahead)).toBeUndefined();
    const error = checkCommandLevel(given, 1, true, ahead);
    expect(error).toMatchObject({ code: 'UNSUPPORTED', outcome: 'none' });
    expect(error?.message).toBe(
      "the cluster's format level does not support the operation put yet: " +
        'run kvorum upgrade once every member runs the newer version',
    );
  });

  test('gets a retryable error from a leader that has not confirmed the level yet', () => {
    const given = command(put('k', 'v'), 1);
    if (given.kind !== 'client') return expect.unreachable();
    const error = checkCommandLevel(given, 1, false, ahead);
    expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none', retryable: true });
    expect(error?.message).toBe(
      'the operation put needs format level 2, and the new leader has not confirmed the format level yet; retry',
    );
  });

  test('is not proposed by the leader itself', () => {
    const formatSupport: FormatSupport = {
      formatLevelMax: 2,
      commandLevels: { ...currentFormatSupport.commandLevels, expireTables: 2 },
    };
    const state = { formatLevel: 1 };
    const levels: (number | undefined)[] = [];
    const step = (input: LoopInput): unknown => {
      if (input.kind !== 'propose') return expect.unreachable(input.kind);
      levels.push(...input.proposals.map(({ payload }) => payload[0]));
      return { proposalResult: { accepted: true, term: 7, firstIndex: 40 } };
    };
    const context = {
      env: { timers: new VirtualTime().timers },
      config: { ...defaultNodeConfig, raft: { ...defaultNodeConfig.raft, heartbeatIntervalMs: 10 } },
      formatSupport,
      stateMachine: {
        appliedIndex: 3,
        nextDeadlineMs: 1,
        revision: 0,
        compactedRevision: 0,
        supersededBytes: 0,
        latestRevisionTime: () => undefined,
        nextLeaseDeadlineMs: () => undefined,
      },
      status: () => ({ dbBytes: 0 }),
      raft: { role: 'leader' as const, isTransferring: false },
      loop: { step: step as never },
      get formatLevel() {
        return state.formatLevel;
      },
    };
    const deadlines = new ExpiryProposer(context, {
      timeMs: 5,
      msSinceLoggedTimestamp: 0,
      nextEntryTimes: () => times,
    });
    deadlines.proposeIfDue();
    expect(levels).toEqual([]);
    state.formatLevel = 2;
    deadlines.proposeIfDue();
    expect(levels).toEqual([2]);
  });

  test('gives FORMAT in an incoming entry, while the previous level is accepted', () => {
    expect(() => checkPayloads(appendOf(2), older)).toThrow(expect.objectContaining({ code: 'FORMAT' }));
    expect(() => checkPayloads(appendOf(2), older)).toThrow(/^entry 2 from n2: /);
    checkPayloads(appendOf(2), ahead);
    checkPayloads(appendOf(1), older);
    // The entry states a level below that of its command.
    expect(() => checkPayloads(appendOf(1), ahead)).toThrow(expect.objectContaining({ code: 'PROTOCOL' }));
  });

  test('gives FORMAT in the local log', () => {
    checkEntryFormatLevels(entriesOf(1), older);
    checkEntryFormatLevels(entriesOf(2), ahead);
    expect(() => checkEntryFormatLevels(entriesOf(2), older)).toThrow(expect.objectContaining({ code: 'FORMAT' }));
  });
});
