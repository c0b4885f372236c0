// Checks Raft's durable index against the disk. The completed WAL writes are replayed in order, and the
// result must match Raft's log up to the durable index. Otherwise the completion of an old append could mark
// as durable the entries that replaced it and are still in flight (the ABA race; etcd-io/raft
// async_storage_writes_append_aba_race).

import { assertDefined } from '../../../base/assert.js';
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
  readonly inFlightWrites: WalWrite[];
}

export class DurableLogChecker {
  private readonly violations: Violations;
  private readonly diskLogByNode = new Map<NodeId, DiskLog>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The log that a replica starts with was read from disk, so it is durable. */
  onReplicaStarted(nodeId: NodeId, raft: RaftView): void {
    const { baseIndex, lastIndex } = raft;
    const terms: Term[] = [];
    for (let index = baseIndex; index <= lastIndex; index++) terms.push(raft.termAt(index) ?? 0);
    this.diskLogByNode.set(nodeId, { raft, baseIndex, terms, inFlightWrites: [] });
  }

  onRaftStep(nodeId: NodeId, input: Input, output: Output): void {
    const disk = this.diskLogByNode.get(nodeId);
    if (disk === undefined) return;
    const { walWriteId, truncateSuffix, entries } = output;
    if (walWriteId !== undefined) disk.inFlightWrites.push({ sequence: walWriteId.sequence, truncateSuffix, entries });
    if (input.kind !== 'persisted') return;
    while ((disk.inFlightWrites[0]?.sequence ?? Infinity) <= input.sequence) {
      applyWalWrite(disk, assertDefined(disk.inFlightWrites.shift(), 'WAL write in flight'));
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
