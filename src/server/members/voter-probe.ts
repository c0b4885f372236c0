// Tests whether the voters store and apply entries now, before a rollout or a removal. An idle cluster writes
// nothing, so a hung disk would go unnoticed. The leader therefore logs an entry without commands, and asks each
// voter to report when it has applied it (applied-probe.ts) and written it to its store
// (replica/availability/store-probes.ts). A voter that misses the deadline is unavailable until it does.

import type { Millis, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LogIndex } from '../../raft/types.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import type { ReplicaHandle } from '../replica/services.js';
import { probeAppliedIndex } from './applied-probe.js';

const pendingProbesMax = 16;
/** Probes that start within this time share one entry, which bounds what callers can add to the log. */
const sharedEntryMs: Millis = 100;

interface PendingProbe {
  readonly index: LogIndex;
  readonly deadlineMs: Millis;
  readonly done: () => void;
  isAppliedIndexRequested: boolean;
}

type VoterProbeHost = Pick<ReplicaHandle, 'context' | 'clusterClock' | 'space' | 'availability'>;

export class VoterProbe {
  private readonly replica: VoterProbeHost;
  private readonly pendingProbes = new Set<PendingProbe>();
  private lastEntryMs = -Infinity;

  constructor(replica: VoterProbeHost) {
    this.replica = replica;
  }

  /**
   * Calls `done` once the availability of every voter is current, or this node no longer leads. It waits for at
   * most half of the request's timeout, but at least one election timeout. Throws `OVERLOADED`.
   */
  run(requestTimeoutMs: Millis, done: () => void): void {
    const { env, config, raft } = this.replica.context;
    if (this.pendingProbes.size >= pendingProbesMax) {
      throw new KvorumError('OVERLOADED', `${pendingProbesMax} checks of the voters are already pending; retry`);
    }
    const nowMs = env.clock.nowMs();
    if (nowMs - this.lastEntryMs >= sharedEntryMs) this.logEmptyEntry(nowMs);
    const { electionTimeoutMsMin, diskHungMs } = config.raft;
    const deadlineMs = nowMs + Math.max(electionTimeoutMsMin, Math.min(diskHungMs, requestTimeoutMs / 2));
    this.pendingProbes.add({ index: raft.lastIndex, deadlineMs, done, isAppliedIndexRequested: false });
  }

  /** Called when this node or a follower has applied or stored entries, so it must be cheap when no probe is pending. */
  onProgress(): void {
    for (const probe of this.pendingProbes) this.advance(probe, false);
  }

  /** Called periodically. */
  tick(): void {
    for (const probe of this.pendingProbes) this.advance(probe, true);
  }

  /** Without space for the entry, or if the core rejects it, the probe uses the last entry of the log. */
  private logEmptyEntry(nowMs: Millis): void {
    const { context, clusterClock, space } = this.replica;
    if (!space.hasLogSpaceForDeletes()) return;
    this.lastEntryMs = nowMs;
    const payload = encodeEntryPayload(clusterClock.nextEntryTimes(), context.formatLevel, []);
    context.loop.step({ kind: 'propose', proposals: [{ kind: 'command', payload }] });
  }

  private advance(probe: PendingProbe, isTick: boolean): void {
    const { context, availability } = this.replica;
    const { raft, env, nodeId } = context;
    if (raft.role !== 'leader') return this.finish(probe);
    const awaited = this.awaitedVoters(probe.index);
    const isApplied = raft.appliedIndex >= probe.index;
    if (awaited.length === 0 && isApplied) return this.finish(probe);
    if (isTick && env.clock.nowMs() >= probe.deadlineMs) {
      for (const voter of awaited) availability.onProbeMissed(voter, probe.index);
      return this.finish(probe);
    }
    // Every tick asks again, because a request or its response may have been lost.
    if (!isTick && (!isApplied || probe.isAppliedIndexRequested)) return;
    probe.isAppliedIndexRequested = isApplied;
    for (const voter of awaited) {
      availability.probeStore(voter, probe.index);
      if (voter !== nodeId) probeAppliedIndex(context, voter);
    }
  }

  /** The voters that respond, but have not reached the index. One that has just returned may be about to. */
  private awaitedVoters(index: LogIndex): NodeId[] {
    const { context, availability } = this.replica;
    const { voters, outgoingVoters = [] } = context.raft.configuration;
    const availabilityOf = availability.assess();
    return [...new Set([...voters, ...outgoingVoters])].filter(
      (voter) => availabilityOf(voter).isResponding && !availability.hasReached(voter, index),
    );
  }

  private finish(probe: PendingProbe): void {
    if (this.pendingProbes.delete(probe)) probe.done();
  }
}
