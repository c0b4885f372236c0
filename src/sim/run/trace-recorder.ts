// Records a run as a stream of flat events for tools, one JSON line each. Recording never changes a run or
// its hash. trace.ts produces the human-readable version.

import type { Message } from '../../raft/messages.js';
import type { RaftObservation } from '../checkers/raft/node-view.js';
import type { Violation } from '../checkers/violations.js';
import type { OperationRecord } from '../history/history.js';
import type { ScheduledEvent } from '../world/scheduler.js';

/** Receives the events of a run in virtual time order. Times are in microseconds. */
export interface SimulationObserver {
  /** An event has run; `hash` computes the hash over all events so far. */
  event?(event: ScheduledEvent, hash: () => string): void;
  /** A message left a node. */
  sent?(timeUs: number, message: Message): void;
  /** An event changed a node's Raft state. */
  changed?(timeUs: number, now: RaftObservation, before: RaftObservation | undefined): void;
  /** The simulator acted on the world or a node, usually by injecting a fault. */
  done?(timeUs: number, who: string, what: string, fields?: unknown): void;
  /** A node wrote a log message. */
  logged?(timeUs: number, nodeId: string, level: string, message: string, fields: unknown): void;
  /** Called after each event with all client operations so far, in call order. */
  asked?(timeUs: number, operations: readonly OperationRecord[]): void;
  violated?(violation: Violation): void;
}

/** One line of the stream. */
export interface TraceEvent {
  /** Microseconds of virtual time. */
  readonly timeUs: number;
  /** The node or client it happened on; `world` for global events. */
  readonly node: string;
  readonly kind: TraceKind;
  readonly [detail: string]: unknown;
}

/**
 * The kind of a trace event:
 * - `message`: a node sent a Raft message.
 * - `role`: a node's role, term or vote changed.
 * - `append`, `truncate`: the end of its log moved.
 * - `commit`, `apply`: its commit index or applied index moved.
 * - `fault`: the simulator acted on the world or a node.
 * - `log`: a node wrote a log message.
 * - `call`, `answer`: a client's request and its response.
 * - `violation`: an invariant was violated.
 */
export type TraceKind =
  'message' | 'role' | 'append' | 'truncate' | 'commit' | 'apply' | 'fault' | 'log' | 'call' | 'answer' | 'violation';

/** Converts observer calls to trace events, and passes each to `write` immediately. */
export class TraceRecorder implements SimulationObserver {
  private readonly write: (event: TraceEvent) => void;
  private recordedCallCount = 0;
  /** Pending calls, by their number. */
  private readonly pendingCalls = new Map<number, OperationRecord>();

  constructor(write: (event: TraceEvent) => void) {
    this.write = write;
  }

  sent(timeUs: number, { from: node, kind: message, ...rest }: Message): void {
    const details =
      'entries' in rest
        ? { ...rest, entries: rest.entries.map(({ index, term, kind: type }) => ({ index, term, type })) }
        : rest;
    this.write({ timeUs, node, kind: 'message', message, ...details });
  }

  changed(timeUs: number, now: RaftObservation, before: RaftObservation | undefined): void {
    const { nodeId: node, incarnation, role, currentTerm: term, lastIndex, commitIndex, appliedIndex } = now;
    const votedFor = now.votedFor ?? null;
    if (role !== before?.role || term !== before.currentTerm || votedFor !== (before.votedFor ?? null)) {
      this.write({ timeUs, node, kind: 'role', role, term, votedFor, start: incarnation });
    }
    const { truncatedFrom, appendedFrom: fromIndex } = now;
    if (truncatedFrom !== undefined) {
      this.write({ timeUs, node, kind: 'truncate', fromIndex: truncatedFrom });
    }
    if (fromIndex <= lastIndex) this.write({ timeUs, node, kind: 'append', fromIndex, lastIndex, term });
    if (commitIndex !== before?.commitIndex) {
      this.write({ timeUs, node, kind: 'commit', commitIndex, term });
    }
    if (appliedIndex !== before?.appliedIndex) this.write({ timeUs, node, kind: 'apply', appliedIndex });
  }

  done(timeUs: number, node: string, what: string, fields?: unknown): void {
    this.write({ timeUs, node, kind: 'fault', what, ...(fields === undefined ? {} : { fields }) });
  }

  logged(timeUs: number, node: string, level: string, message: string, fields: unknown): void {
    this.write({ timeUs, node, kind: 'log', level, message, fields });
  }

  asked(timeUs: number, operations: readonly OperationRecord[]): void {
    for (; this.recordedCallCount < operations.length; this.recordedCallCount++) {
      const operation = operations[this.recordedCallCount];
      if (operation === undefined) return;
      this.pendingCalls.set(this.recordedCallCount, operation);
      const { client: node, call } = operation;
      this.write({ timeUs, node, kind: 'call', call: this.recordedCallCount, ...renameKindToType(call) });
    }
    for (const [call, { client: node, result }] of this.pendingCalls) {
      if (result === undefined) continue;
      this.pendingCalls.delete(call);
      this.write({ timeUs, node, kind: 'answer', call, ...renameKindToType(result) });
    }
  }

  violated({ timeUs, where: node, id, message }: Violation): void {
    this.write({ timeUs, node, kind: 'violation', id, message });
  }
}

/** Renames a call's or response's `kind` to `type`, because the trace event has its own `kind`. */
function renameKindToType({ kind: type, ...rest }: { readonly kind: string }): Record<string, unknown> {
  return { type, ...rest };
}
