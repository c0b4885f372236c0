// A fixture that shows hand-built node states to the Raft checkers, one after another.

import type { Input, Output } from '../../src/raft/io.js';
import type { Message } from '../../src/raft/messages.js';
import type { LogEntry } from '../../src/raft/types.js';
import type { RaftView, StateMachineView } from '../../src/sim/checkers/raft/node-view.js';
import { RaftCheckers } from '../../src/sim/checkers/raft/raft-checkers.js';
import { Violations } from '../../src/sim/checkers/violations.js';

/** A fake node. `terms` has the term of each log entry, and `payloads` overrides the payloads of some. */
export interface Fake {
  readonly role?: string;
  readonly term: number;
  readonly votedFor?: string | undefined;
  readonly terms?: readonly number[];
  readonly payloads?: Readonly<Record<number, number>>;
  readonly committed?: number;
  /** The durable index; the whole log by default. */
  readonly durable?: number;
  readonly applied?: number;
  /** The durably applied index; the applied index by default. */
  readonly durablyApplied?: number;
  /** The log's base index. `terms` still includes the entries before it. */
  readonly base?: number;
  readonly catchingUp?: boolean;
  readonly inFlight?: number;
  /** The voters in its configuration; `a` and `b` by default. */
  readonly voters?: readonly string[];
  readonly configurationIndex?: number;
  /** The payloads of configuration entries, by index. */
  readonly configurations?: Readonly<Record<number, Uint8Array>>;
  /** Its timer deadline; never by default. */
  readonly deadlineMs?: number;
  readonly stateHashes?: Readonly<Record<number, string>>;
  /** The format level of its state. */
  readonly formatLevel?: number;
  readonly members?: StateMachineView['configuration'];
}

export class CheckerFixture {
  readonly violations = new Violations(() => 0);
  readonly checkers = new RaftCheckers(this.violations, {
    inFlight: { inFlightMessagesMax: 4, inFlightBytesMax: 1_000, appendBytesMax: 100 },
    electionTimeoutMsMax: 300,
  });

  /** Each member's state after a step. */
  private readonly views = new Map<string, RaftView>();

  see(nodeId: string, fake: Fake, incarnation = 1): this {
    this.checkers.observe(nodeId, incarnation, viewOf(fake), stateOf(fake));
    return this;
  }

  /** Observes the node after it has repaired its corrupt disk. */
  seeRepaired(nodeId: string, fake: Fake, incarnation: number): this {
    this.checkers.onRepairStarted(nodeId);
    return this.see(nodeId, fake, incarnation);
  }

  send(message: Partial<Message> & { kind: Message['kind']; from: string; to: string; term: number }): this {
    this.checkers.onMessageSent(message as Message);
    return this;
  }

  /** Starts a process that supports format levels up to `formatLevelMax`. */
  runs(nodeId: string, formatLevelMax: number): this {
    this.checkers.formatLevelChecker.onProcessStarted(nodeId, formatLevelMax);
    return this;
  }

  /** Starts a replica in this state. Its steps are checked from now on. */
  start(nodeId: string, fake: Fake): this {
    this.views.set(nodeId, viewOf(fake));
    this.checkers.onReplicaStarted(nodeId, viewOf(fake));
    return this;
  }

  /** Sets the member's state after subsequent steps. */
  is(nodeId: string, fake: Fake): this {
    this.views.set(nodeId, viewOf(fake));
    return this;
  }

  /** Simulates a step that starts a WAL write with a vote. */
  vote(nodeId: string, sequence: number, currentTerm: number, votedFor: string): this {
    const hardState = { currentTerm, votedFor, commitIndex: 0 };
    const walWriteId = { term: currentTerm, index: 0, sequence };
    return this.step(nodeId, { kind: 'timeout', nowMs: 0 }, { hardState, walWriteId });
  }

  /** Reports a Raft step. */
  step(nodeId: string, input: Input, output: Partial<Output> = {}): this {
    const view = this.views.get(nodeId) ?? viewOf({ term: 0 });
    this.checkers.onRaftStep(nodeId, input, { ...noOutput, ...output }, view);
    return this;
  }

  persisted(nodeId: string, sequence: number): this {
    const input = { kind: 'persisted', term: 1, index: 0, sequence, nowMs: 0 } as const;
    return this.step(nodeId, input);
  }

  get ids(): string[] {
    return this.violations.list.map(({ id }) => id);
  }
}

function viewOf({
  role,
  term,
  votedFor,
  terms = [],
  payloads = {},
  committed,
  durable,
  applied,
  base = 0,
  catchingUp = false,
  inFlight = 0,
  deadlineMs = Infinity,
  voters = ['a', 'b'],
  configurationIndex = 0,
  configurations = {},
}: Fake): RaftView {
  const entry = (index: number): LogEntry | undefined => {
    if (index <= base) return undefined;
    const entryTerm = terms[index - 1];
    if (entryTerm === undefined) return undefined;
    const members = configurations[index];
    if (members !== undefined) return { index, term: entryTerm, kind: 'configuration', payload: members };
    return { index, term: entryTerm, kind: 'command', payload: new Uint8Array([payloads[index] ?? 0]) };
  };
  return {
    role: role ?? 'follower',
    currentTerm: term,
    votedFor,
    commitIndex: committed ?? 0,
    appliedIndex: applied ?? 0,
    lastIndex: terms.length,
    durableIndex: durable ?? terms.length,
    baseIndex: base,
    baseTerm: terms[base - 1] ?? 0,
    isCatchingUp: catchingUp,
    deadlineMs,
    configuration: { voters, learners: [] },
    configurationIndex,
    progress: () => [{ peer: 'b', inFlightMessages: inFlight, inFlightBytes: 0 }],
    termAt: (index) => (index < base ? undefined : index === 0 ? 0 : terms[index - 1]),
    entry,
  };
}

function stateOf({
  applied = 0,
  durablyApplied = applied,
  stateHashes = {},
  formatLevel = 1,
  members,
}: Fake): StateMachineView {
  return {
    appliedIndex: applied,
    durableAppliedIndex: durablyApplied,
    formatLevel,
    configuration: members,
    stateHashAt: (index) => stateHashes[index],
  };
}

const noOutput: Output = {
  entries: [],
  messages: [],
  messagesAfterPersist: [],
  committed: [],
  entryReadRequests: [],
  confirmedReads: [],
  failedReadIds: [],
  peersNeedingSnapshot: [],
  deadlineMs: 0,
};
