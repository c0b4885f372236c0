// The order in which an entry passes through a replica: committed, handed to the applier, applied, flushed to
// the store, and only then dropped from the log. The core, the state machine and the store each know only their
// own position, so the order between them is checked here. No input can break it, only a bug.

import { assert } from '../../base/assert.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { Raft } from '../../raft/raft.js';

/** Throws `AssertionError` if one position has overtaken the next. Holds between any two steps. */
export function assertIndexOrder(
  raft: Pick<Raft, 'baseIndex' | 'appliedIndex' | 'applyingIndex' | 'commitIndex' | 'durableIndex'>,
  state: Pick<StateMachine, 'appliedIndex' | 'durableAppliedIndex'>,
): void {
  assertAtMost(raft.baseIndex, state.durableAppliedIndex, 'the log is compacted beyond the store');
  assertAtMost(state.durableAppliedIndex, state.appliedIndex, 'the store is ahead of the applied state');
  assertAtMost(raft.appliedIndex, state.appliedIndex, 'the core counts an entry as applied too early');
  assertAtMost(state.appliedIndex, raft.applyingIndex, 'an entry is applied that the core did not hand out');
  assertAtMost(raft.applyingIndex, raft.commitIndex, 'an uncommitted entry is handed out');
  assertAtMost(raft.applyingIndex, raft.durableIndex, 'an entry is handed out before it is durable');
}

function assertAtMost(index: number, limit: number, problem: string): void {
  assert(index <= limit, () => `${problem}: index ${index} is above ${limit}`);
}
