// Checks Raft's durable index against the disk. The completed WAL writes are replayed in order, and the
// result must match Raft's log up to the durable index. Otherwise the completion of an old append could mark
// as durable the entries that replaced it and are still in flight (the ABA race; etcd-io/raft
// async_storage_writes_append_aba_race).

import { defined } from '../../../base/assert.js';
import type { NodeId } from '../../../base/env.js';
import type { Input, Output } from '../../../raft/io.js';
import type { LogEntry, LogIndex, Term } from '../../../raft/types.js';
import type { RaftView } from './node-view.js';
import type { Violations } from '../violations.js';

interface WalWrite {
  readonly sequence: number;
  readonly truncateSuffix: LogIndex | undefined;
  readonly entries: readonly LogEntry[];
}

interface DiskLog {
  readonly raft: RaftView;
  /** The log's base index when the replica started. It corresponds to `terms[0]`. */
  readonly baseIndex: LogIndex;
  readonly terms: Term[];
  /** The WAL writes in flight, oldest first. */
  readonly inFlight: WalWrite[];
}

export class DurableLogChecker {
  private readonly violations: Violations;
  private readonly disks = new Map<NodeId, DiskLog>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The log that a replica starts with was read from disk, so it is durable. */
  replicaStarted(nodeId: NodeId, raft: RaftView): void {
    const { baseIndex, lastIndex } = raft;
    const terms: Term[] = [];
    for (let index = baseIndex; index <= lastIndex; index++) terms.push(raft.termAt(index) ?? 0);
    this.disks.set(nodeId, { raft, baseIndex, terms, inFlight: [] });
  }

  onRaftStep(nodeId: NodeId, input: Input, output: Output): void {
    const disk = this.disks.get(nodeId);
    if (disk === undefined) return;
    const { persist, truncateSuffix, entries } = output;
    if (persist !== undefined) disk.inFlight.push({ sequence: persist.sequence, truncateSuffix, entries });
    if (input.kind !== 'persisted') return;
    while ((disk.inFlight[0]?.sequence ?? Infinity) <= input.sequence) {
      applyWalWrite(disk, defined(disk.inFlight.shift(), 'WAL write in flight'));
    }
    const { durableIndex } = disk.raft;
    if (durableIndex <= disk.baseIndex) return;
    const onDisk = disk.terms[durableIndex - disk.baseIndex];
    // By Log Matching equal terms at an index mean equal logs up to it.
    if (onDisk === disk.raft.termAt(durableIndex)) return;
    const found = onDisk === undefined ? 'no such entry' : `one of term ${onDisk}`;
    const message = `considers entry ${durableIndex} of term ${disk.raft.termAt(durableIndex)} durable, but its disk has ${found}`;
    this.violations.add('durableLog', nodeId, message);
  }
}

function applyWalWrite({ terms, baseIndex }: DiskLog, { truncateSuffix, entries }: WalWrite): void {
  if (truncateSuffix !== undefined) terms.length = Math.min(terms.length, truncateSuffix - baseIndex);
  for (const { index, term } of entries) terms[index - baseIndex] = term;
}
