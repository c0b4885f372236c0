// Creates a replica's Raft core from the recovered log, the store's applied index, and the membership at that
// index.

import { Raft } from '../../raft/raft.js';
import type { RecoveredState } from '../../raft/types.js';
import type { ReplicaDependencies } from './context.js';

export interface InitRaftOptions extends Pick<
  ReplicaDependencies,
  'env' | 'nodeId' | 'config' | 'bootstrap' | 'stateMachine' | 'view'
> {
  readonly recoveredState: RecoveredState;
  /** The node is recovering from disk corruption, and does not vote until `caughtUp`. */
  readonly isCatchingUp: boolean;
}

export function initRaft(options: InitRaftOptions, seed: number): Raft {
  const { env, nodeId, config, bootstrap, stateMachine, view, recoveredState, isCatchingUp } = options;
  const members = stateMachine.configuration;
  if (members !== undefined) view.applyMembers(members);
  return new Raft({
    nodeId,
    config: config.raft,
    configuration: view.firstConfiguration(bootstrap, members?.payload),
    configurationIndex: members?.index ?? 0,
    decodeConfiguration: (payload) => view.readConfiguration(payload),
    recoveredState,
    appliedIndex: stateMachine.appliedIndex,
    isCatchingUp,
    usesLeaderLease: config.leaderLease,
    seed,
    nowMs: env.clock.nowMs(),
  });
}
