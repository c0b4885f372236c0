// One lane of the write scheduler: users take turns by cost, and within a user its callers do.

import { assertDefined } from '../assert.js';
import { FairQueue, type FairQueueEntry } from '../fair-queue.js';

/** Who makes a write, and what it costs. */
export interface WriteShare {
  readonly user: string;
  /** Identifies the connection. */
  readonly caller: unknown;
  readonly cost: number;
}

export type LaneEntry<Write> = FairQueueEntry<Write, unknown>;

interface UserQueue<Write> {
  readonly writes: FairQueue<Write, unknown>;
  readonly turn: FairQueueEntry<FairQueue<Write, unknown>, string>;
}

export class Lane<Write extends WriteShare> {
  /** The cost of the queued writes. */
  cost = 0;
  private readonly queuesByUser = new Map<string, UserQueue<Write>>();
  /** Holds one item for each user. */
  private readonly turns = new FairQueue<FairQueue<Write, unknown>>();
  /** An empty lane keeps its last user's queue, so that a single user does not allocate one for each write. */
  private idleUser: string | undefined;

  add(write: Write): LaneEntry<Write> {
    const { user, caller, cost } = write;
    if (this.idleUser !== undefined && this.idleUser !== user) this.removeUser(this.idleUser);
    this.idleUser = undefined;
    let queue = this.queuesByUser.get(user);
    if (queue === undefined) {
      const writes = new FairQueue<Write, unknown>();
      queue = { writes, turn: this.turns.add(user, writes, cost) };
      this.queuesByUser.set(user, queue);
    }
    this.cost += cost;
    return queue.writes.add(caller, write, cost);
  }

  /** The write whose turn it is. */
  peek(): Write | undefined {
    return this.cost === 0 ? undefined : this.turns.peek()?.item.peek()?.item;
  }

  oldestOf({ user, caller }: WriteShare): Write | undefined {
    return this.cost === 0 ? undefined : this.queuesByUser.get(user)?.writes.oldestInGroup(caller);
  }

  /** Charges `cost` to the user and the caller whose turn it is. */
  endTurn(cost: number): void {
    const turn = assertDefined(this.turns.peek(), 'the user whose turn it is');
    const entry = assertDefined(turn.item.peek(), 'the write whose turn it is');
    turn.item.endTurn(entry, cost, entry.next?.cost);
    if (this.turns.size > 1) this.turns.endTurn(turn, cost);
  }

  remove(entry: LaneEntry<Write>): void {
    const { user, cost } = entry.item;
    const { writes } = this.queueOf(user);
    writes.remove(entry);
    this.cost -= cost;
    if (this.cost === 0) this.idleUser = user;
    else if (writes.size === 0) this.removeUser(user);
  }

  /** The newest write of the largest user's largest caller, or `undefined` if that would be `arrival` itself. */
  findExcess(arrival: WriteShare): Write | undefined {
    const own = this.queuesByUser.get(arrival.user)?.writes;
    let largest: FairQueue<Write, unknown> | undefined;
    for (const { writes } of this.queuesByUser.values()) {
      if (writes.cost > (largest?.cost ?? (own?.cost ?? 0) + arrival.cost)) largest = writes;
    }
    return largest?.newestOfGroupAbove(0) ?? own?.newestOfGroupAbove(own.costOfGroup(arrival.caller) + arrival.cost);
  }

  private queueOf(user: string): UserQueue<Write> {
    return assertDefined(this.queuesByUser.get(user), 'the queue of a user');
  }

  private removeUser(user: string): void {
    this.turns.remove(this.queueOf(user).turn);
    this.queuesByUser.delete(user);
  }
}
