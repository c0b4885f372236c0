// Tracks the links that are down between voters that this member reaches. The leader does not need them, but the
// election after its loss does.

import type { Millis, NodeId } from '../../../base/env.js';
import { findMissingLinks, type MissingLink } from '../../../base/failure-tolerance.js';

/** A member that has just started is connected to all others within this time, because they redial every second. */
const connectGraceMs: Millis = 2_000;

export class MissingLinks {
  /** The links that have been down for longer than `connectGraceMs`. */
  current: readonly MissingLink[] = [];
  private sinceMsByLink = new Map<string, Millis>();

  /** Called once per heartbeat, with the voters that respond and the peers that each reports as disconnected. */
  observe(
    voters: readonly NodeId[],
    disconnectedOf: (voter: NodeId) => readonly NodeId[] | undefined,
    nowMs: Millis,
  ): void {
    if (this.sinceMsByLink.size === 0 && voters.every((voter) => disconnectedOf(voter) === undefined)) return;
    const links = findMissingLinks(voters, (from, to) => disconnectedOf(from)?.includes(to) === true);
    const sinceMs = (link: MissingLink): Millis => this.sinceMsByLink.get(link.join()) ?? nowMs;
    this.sinceMsByLink = new Map(links.map((link) => [link.join(), sinceMs(link)]));
    this.current = links.filter((link) => nowMs - sinceMs(link) >= connectGraceMs);
  }
}
