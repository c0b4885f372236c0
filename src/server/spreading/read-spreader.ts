// Spreads the linearizable reads of native clients over the voters while this node is a busy leader.

import type { NodeId } from '../../base/env.js';
import type { ReplicaHandle } from '../replica/services.js';
import { EligibleFollowers } from './eligible-followers.js';
import { LeaderLoad } from './leader-load.js';
import type { ReadRoutes } from '../api/read-routes.js';

/** A rebalance visits every assigned client. */
const heartbeatsPerRebalance = 10;

export class ReadSpreader {
  private readonly replica: ReplicaHandle;
  private readonly routes: ReadRoutes;
  private leadership: { readonly load: LeaderLoad; readonly followers: EligibleFollowers } | undefined;
  private heartbeatCount = 0;
  private reportedFollowers: readonly NodeId[] = [];

  constructor(replica: ReplicaHandle, routes: ReadRoutes) {
    this.replica = replica;
    this.routes = routes;
  }

  /** Call it once per heartbeat. */
  tick(): void {
    const { context, availability } = this.replica;
    const { raft, env } = context;
    if (raft.role !== 'leader' || env.eventLoopTimes === undefined) return;
    const { load, followers } = (this.leadership ??= { load: new LeaderLoad(), followers: new EligibleFollowers() });
    const { voters } = raft.configuration;
    load.sample(env.eventLoopTimes(), voters.length);
    const eligible = followers.choose(
      { commitIndex: raft.commitIndex, followers: raft.progress().filter(({ peer }) => voters.includes(peer)) },
      this.routes.followers,
      (peer) => !load.isBusy || availability.assess()(peer).isAvailable,
    );
    this.routes.setFollowers(load.isBusy ? eligible : []);
    if (++this.heartbeatCount % heartbeatsPerRebalance === 0) this.routes.rebalance();
    this.reportChanges(load.isBusy);
  }

  /** Call it when this node stops leading. */
  stop(): void {
    this.leadership = undefined;
    this.reportedFollowers = [];
    this.routes.setFollowers([]);
  }

  private reportChanges(isBusy: boolean): void {
    const { env } = this.replica.context;
    const { followers, servingFollowers } = this.routes;
    const before = this.reportedFollowers;
    this.reportedFollowers = followers.filter((peer) => before.includes(peer) || servingFollowers.includes(peer));
    for (const peer of before)
      if (!followers.includes(peer)) env.report({ kind: 'readsReturned', peer, isLeaderBusy: isBusy });
    for (const peer of this.reportedFollowers) if (!before.includes(peer)) env.report({ kind: 'readsSpread', peer });
  }
}
