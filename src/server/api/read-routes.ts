// Assigns each reading client to the leader or to one follower, and notifies it when that changes.

import type { NodeId } from '../../base/env.js';
import type { Principal } from './caller.js';

export interface RoutedClient {
  readonly principal: Principal;
  /** `undefined` names the leader itself. */
  sendReadRoute(followerId: NodeId | undefined): void;
}

export class ReadRoutes {
  /** The key `undefined` is the leader. It comes first, so it wins a tie and keeps a lone client. */
  private readonly clientsByMember = new Map<NodeId | undefined, Set<RoutedClient>>([[undefined, new Set()]]);
  private readonly hasRateLimit: (principal: Principal) => boolean;

  constructor(hasRateLimit: (principal: Principal) => boolean) {
    this.hasRateLimit = hasRateLimit;
  }

  get followers(): NodeId[] {
    return [...this.clientsByMember.keys()].filter((member) => member !== undefined);
  }

  /** The followers that have at least one client. */
  get servingFollowers(): NodeId[] {
    return this.followers.filter((follower) => this.clientsByMember.get(follower)?.size !== 0);
  }

  /** The clients of any other follower return to the leader. */
  setFollowers(followers: readonly NodeId[]): void {
    for (const [member, clients] of this.clientsByMember) {
      if (member === undefined ? followers.length > 0 : followers.includes(member)) continue;
      for (const client of clients) this.release(client, member);
      if (member !== undefined) this.clientsByMember.delete(member);
    }
    for (const follower of followers)
      if (!this.clientsByMember.has(follower)) this.clientsByMember.set(follower, new Set());
  }

  /** Assigns a client that has no member yet to the one with the fewest clients. */
  onRead(client: RoutedClient): void {
    if (this.clientsByMember.size === 1) return;
    let chosen: NodeId | undefined;
    let fewest = Infinity;
    for (const [member, clients] of this.clientsByMember) {
      if (clients.has(client)) return;
      if (clients.size < fewest) [chosen, fewest] = [member, clients.size];
    }
    // Each node has its own allowance, so a second node would raise the user's rate.
    if (this.hasRateLimit(client.principal)) return;
    this.clientsByMember.get(chosen)?.add(client);
    if (chosen !== undefined) client.sendReadRoute(chosen);
  }

  onClosed(client: RoutedClient): void {
    for (const clients of this.clientsByMember.values()) clients.delete(client);
  }

  /** Releases the clients that exceed their member's share or have a rate limit now. Their next read assigns them again. */
  rebalance(): void {
    const total = [...this.clientsByMember.values()].reduce((sum, { size }) => sum + size, 0);
    const share = Math.ceil(total / this.clientsByMember.size);
    for (const [member, clients] of this.clientsByMember) {
      for (const client of clients)
        if (clients.size > share || this.hasRateLimit(client.principal)) this.release(client, member);
    }
  }

  private release(client: RoutedClient, member: NodeId | undefined): void {
    this.clientsByMember.get(member)?.delete(client);
    if (member !== undefined) client.sendReadRoute(undefined);
  }
}
