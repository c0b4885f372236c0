// Implements `kv.members`: lists and changes members through the leader. Every request is idempotent, because
// a new leader reports success for a change that has already been made.

import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { EngineResponses, EngineChangeMember, EngineJoin } from '../engine/requests.js';
import * as check from '../arguments.js';
import type { CallOptions } from '../options.js';
import { timeLeftMs } from '../calls/wait-scope.js';
import { resolveMemberId, resolveReplacedMemberId } from './names.js';
import type { ClusterMember, Members } from './types.js';

/** Each function sends one request and returns its response. */
export interface MembersCalls {
  list(options: CallOptions, probes?: true): Promise<EngineResponses['members']>;
  change(request: EngineChangeMember, options: CallOptions): Promise<EngineResponses['changeMember']>;
  join(request: EngineJoin, options: CallOptions): Promise<EngineResponses['join']>;
  /** The engine's clock. */
  nowMs(): number;
  /** The default timeout of a call. */
  readonly timeoutMs: number;
}

export class MembersClient implements Members {
  readonly #calls: MembersCalls;

  constructor(calls: MembersCalls) {
    this.#calls = calls;
  }

  async list(options: CallOptions = check.noOptions): Promise<readonly ClusterMember[]> {
    const given = check.checkOptions(options, 'members');
    return toClusterMembers(await this.#calls.list(given));
  }

  /** @internal Like `list`, but the leader first tests whether the voters store and apply a new entry. */
  async listAfterProbe(options: CallOptions): Promise<readonly ClusterMember[]> {
    return toClusterMembers(await this.#calls.list(options, true));
  }

  async promote(id: string, options: CallOptions = check.noOptions): Promise<void> {
    await this.#change({ change: 'promote', nodeId: check.checkNodeId(id) }, options);
  }

  async remove(id: string, options: CallOptions = check.noOptions): Promise<void> {
    await this.#change({ change: 'remove', nodeId: check.checkNodeId(id) }, options);
  }

  async replace(id: string, by: string, options: CallOptions = check.noOptions): Promise<void> {
    const change = { change: 'replace', nodeId: check.checkNodeId(id), by: check.checkNodeId(by) } as const;
    await this.#change(change, options);
  }

  async move(id: string, address: string, options: CallOptions = check.noOptions): Promise<void> {
    const change = { change: 'move', nodeId: check.checkNodeId(id), address: check.checkAddress(address) } as const;
    await this.#change(change, options);
  }

  async transfer(id: string, options: CallOptions = check.noOptions): Promise<void> {
    await this.#change({ change: 'transfer', nodeId: check.checkNodeId(id) }, options);
  }

  /**
   * @internal Sends a joining node's identity to the leader, and returns what the node needs to become a
   * member.
   */
  async join(request: Omit<EngineJoin, 'kind'>, options: CallOptions): Promise<EngineResponses['join']> {
    return this.#calls.join({ kind: 'join', ...request }, options);
  }

  async #change(
    change: Pick<EngineChangeMember, 'change' | 'nodeId'> & Partial<EngineChangeMember>,
    options: CallOptions,
  ): Promise<void> {
    const given = check.checkOptions(options, 'members');
    const deadlineMs = this.#calls.nowMs() + check.checkTimeout(given.timeoutMs, this.#calls.timeoutMs);
    // Resolve names to ids once, on the client. If the leader resolved them, retrying a removal that had
    // already succeeded would remove the next node with the same name.
    const members = await this.list(given);
    const by = change.by === undefined ? undefined : resolveMemberId(members, change.by);
    const nodeId =
      by === undefined ? resolveMemberId(members, change.nodeId) : resolveReplacedMemberId(members, change.nodeId, by);
    const request = { address: undefined, ...change, nodeId, by, kind: 'changeMember' } as const;
    const timeoutMs = timeLeftMs(deadlineMs, this.#calls.nowMs());
    await this.#calls.change(request, { ...given, timeoutMs });
  }
}

rejectExtraArguments(MembersClient.prototype, { list: 1, promote: 2, remove: 2, replace: 3, move: 3, transfer: 2 });

function toClusterMembers({ members }: EngineResponses['members']): ClusterMember[] {
  return members.map(({ nodeId: id, ...rest }) => ({ id, ...rest }));
}
