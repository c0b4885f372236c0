// Responds to committed renewals while the entries before them are still being applied. A renewal stays in the log, and its
// response is the one that applying it will give (kv/renewal-forecast.ts), except that it has the applied revision.

import type { Millis } from '../../base/env.js';
import type { Command, EntryTimes } from '../../kv/commands.js';
import type { RenewalForecast, RenewedDeadlines } from '../../kv/renewal-forecast.js';
import type { LogIndex } from '../../raft/types.js';
import type { Renewal } from '../../wire/clients/responses.js';
import { decodeEntryPayload } from '../../wire/commands/entry-codec.js';
import type { ReplicaContext } from '../replica/context.js';
import type { ProposalBatch, Proposals } from './proposals.js';

export interface EarlyRenewalsContext extends Pick<ReplicaContext, 'formatSupport' | 'scheduleFlush'> {
  readonly env: Pick<ReplicaContext['env'], 'report'>;
  readonly raft: Pick<ReplicaContext['raft'], 'commitIndex' | 'entry' | 'termAt'>;
  readonly stateMachine: Pick<
    ReplicaContext['stateMachine'],
    'appliedIndex' | 'revision' | 'clusterTimeMs' | 'partialResults' | 'forecastRenewals'
  >;
}

/** The leader's own commands and a predecessor's entries must be decoded, again after each applied entry. */
const decodedBytesMax = 1_048_576;

/** A pass over the unapplied entries. It continues for as long as no further entry is applied. */
interface Pass {
  readonly appliedIndex: LogIndex;
  readonly forecast: RenewalForecast;
  lastIndex: LogIndex;
  clusterTimeMs: Millis;
  decodedBytes: number;
}

export class EarlyRenewals {
  private readonly context: EarlyRenewalsContext;
  private readonly proposals: Proposals;
  private readonly leaderTimeMs: () => Millis;
  private pass: Pass | undefined;
  private previousCommitIndex: LogIndex = 0;
  private isDue = false;

  constructor(context: EarlyRenewalsContext, proposals: Proposals, leaderTimeMs: () => Millis) {
    this.context = context;
    this.proposals = proposals;
    this.leaderTimeMs = leaderTimeMs;
  }

  /** Call it when entries are committed, and once per heartbeat. It does nothing while applying keeps up with these calls. */
  checkBacklog(): void {
    const { raft, stateMachine } = this.context;
    const { appliedIndex } = stateMachine;
    const isBehind = appliedIndex < this.previousCommitIndex;
    this.previousCommitIndex = raft.commitIndex;
    if (this.pass?.appliedIndex !== appliedIndex) this.pass = undefined;
    if (!isBehind || this.proposals.lastRenewalIndex <= (this.pass?.lastIndex ?? appliedIndex)) return;
    this.isDue = true;
    this.context.scheduleFlush();
  }

  /** Called at the end of a tick. */
  flush(): void {
    if (!this.isDue) return;
    this.isDue = false;
    const { raft, stateMachine } = this.context;
    const { appliedIndex, clusterTimeMs } = stateMachine;
    if (this.pass?.appliedIndex !== appliedIndex) {
      const forecast = stateMachine.forecastRenewals();
      this.pass = { appliedIndex, forecast, lastIndex: appliedIndex, clusterTimeMs, decodedBytes: 0 };
    }
    const { pass } = this;
    const throughIndex = Math.min(raft.commitIndex, this.proposals.lastRenewalIndex);
    while (pass.lastIndex < throughIndex && this.visitEntry(pass, pass.lastIndex + 1)) pass.lastIndex++;
  }

  /** Returns false if the entry's commands are not available. */
  private visitEntry(pass: Pass, index: LogIndex): boolean {
    const { raft, stateMachine } = this.context;
    const batch = this.proposals.findBatch(index, raft.termAt(index) ?? 0);
    const content =
      batch === undefined
        ? this.decode(pass, index)
        : { times: batch.times, commands: batch.writes.map(({ command }) => command) };
    if (content === undefined) return false;
    pass.clusterTimeMs = Math.max(pass.clusterTimeMs, content.times?.clusterTimeMs ?? 0);
    const results = index === pass.appliedIndex + 1 ? stateMachine.partialResults : [];
    for (const [position, command] of content.commands.entries()) {
      const result = results[position];
      let deadlines: RenewedDeadlines | undefined;
      if (result === undefined) deadlines = pass.forecast.next(command, pass.clusterTimeMs);
      else if (command.kind === 'client') deadlines = pass.forecast.describeExecuted(command, result);
      if (deadlines !== undefined && batch !== undefined) this.respond(batch, position, deadlines);
    }
    return true;
  }

  private decode(pass: Pass, index: LogIndex): { times?: EntryTimes; commands: readonly Command[] } | undefined {
    const entry = this.context.raft.entry(index);
    if (entry === undefined || pass.decodedBytes + entry.payload.length > decodedBytesMax) return undefined;
    if (entry.kind !== 'command') return { commands: [] };
    pass.decodedBytes += entry.payload.length;
    return decodeEntryPayload(entry.payload, this.context.formatSupport);
  }

  private respond(batch: ProposalBatch, position: number, deadlines: RenewedDeadlines): void {
    const count = deadlines.filter((deadlineMs) => deadlineMs !== undefined).length;
    const write = this.proposals.takeForEarlyResponse(batch, position, count);
    if (write === undefined) return;
    const nowMs = this.leaderTimeMs();
    const leases = deadlines.map((deadlineMs): Renewal =>
      deadlineMs === undefined
        ? { state: 'missing', remainingMs: 0 }
        : { state: 'alive', remainingMs: Math.max(0, deadlineMs - nowMs) },
    );
    const { revision } = this.context.stateMachine;
    const { caller, requestId } = write;
    caller.respond({ kind: 'written', requestId, code: 'OK', revision, count, current: undefined, leases });
    this.context.env.report({ kind: 'renewedBeforeApply' });
  }
}
