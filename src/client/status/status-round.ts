// Requests the status of every member under one deadline, and decides how long to wait for a silent one: until the
// deadline while the responses allow no verdict on the cluster, and otherwise for one attempt.

import { KvorumError } from '../../base/errors.js';
import { describePendingLookup } from '../../base/host-lookup.js';
import type { StatusResponse } from '../../wire/clients/responses.js';
import type { ClientEngine } from '../engine/engine.js';
import type { EngineStatus } from '../engine/requests.js';
import { summarizeQuorum } from './quorum-summary.js';

const attemptTimeoutMs = 2_000;
/** How long the other endpoints get after the first has responded. One may be the only route to its member. */
const discoveryGraceMs = 500;

export type SendStatusRequest = (request: EngineStatus, timeoutMs: number) => Promise<StatusResponse>;

/** A member, or an endpoint whose node is not known. */
interface Target {
  readonly nodeId: string | undefined;
  readonly address: string;
}

export interface NodeOutcome extends Target {
  readonly result: StatusResponse | KvorumError;
}

export class StatusRound {
  private readonly engine: ClientEngine;
  private readonly send: SendStatusRequest;
  private readonly startedMs: number;
  private readonly timeoutMs: number;
  private readonly responsesByNode = new Map<string, StatusResponse>();
  private onFirstResponse: (() => void) | undefined;

  constructor(engine: ClientEngine, timeoutMs: number, send: SendStatusRequest) {
    this.engine = engine;
    this.send = send;
    this.startedMs = engine.nowMs();
    this.timeoutMs = timeoutMs;
  }

  /** A client that knows no members yet learns them from its endpoints first. */
  async run(): Promise<NodeOutcome[]> {
    if (this.knowsMembers) return this.queryAll();
    let cancelGrace: (() => void) | undefined;
    const graceEnded = new Promise<unknown>((resolve) => {
      this.onFirstResponse = () => {
        const atMs = this.engine.nowMs() + Math.min(discoveryGraceMs, this.leftMs / 2);
        cancelGrace = this.engine.setDeadline(atMs, resolve);
      };
    });
    const ofEndpoints = this.queryAll();
    try {
      await Promise.race([ofEndpoints, graceEnded]);
    } finally {
      this.onFirstResponse = undefined;
      cancelGrace?.();
    }
    return this.knowsMembers ? this.queryAll() : ofEndpoints;
  }

  private get knowsMembers(): boolean {
    return this.engine.nodes().some(({ nodeId }) => nodeId !== undefined);
  }

  private get leftMs(): number {
    return Math.round(this.startedMs + this.timeoutMs - this.engine.nowMs());
  }

  private queryAll(): Promise<NodeOutcome[]> {
    return Promise.all(this.engine.nodes().map(async (target) => ({ ...target, result: await this.query(target) })));
  }

  private async query(target: Target): Promise<StatusResponse | KvorumError> {
    const { nodeId, address } = target;
    for (let wasDelayed = false; ;) {
      const result = await this.attempt(target);
      if (!(result instanceof KvorumError) || !isSilence(result)) return result;
      const earlier = nodeId === undefined ? undefined : this.responsesByNode.get(nodeId);
      if (earlier !== undefined) return earlier;
      const pendingLookup = describePendingLookup(address);
      const { hasVerdict } = this;
      // A member that works is given the time for its look-up, and a whole attempt after the delay has ended.
      const isAwaited = !hasVerdict || (this.isAvailable(nodeId) && (pendingLookup !== undefined || wasDelayed));
      const isSuperseded = nodeId === undefined && this.knowsMembers;
      if (!isAwaited || isSuperseded || this.leftMs <= 0) return this.silenceError(address, pendingLookup);
      wasDelayed = !hasVerdict || pendingLookup !== undefined;
    }
  }

  private async attempt(target: Target): Promise<StatusResponse | KvorumError> {
    try {
      const response = await this.request(target, Math.max(1, Math.min(this.leftMs, attemptTimeoutMs)));
      if (this.responsesByNode.size === 0) this.onFirstResponse?.();
      this.responsesByNode.set(response.status.nodeId, response);
      return response;
    } catch (error) {
      // An aborted call or a closed client says nothing about the node.
      if (!KvorumError.is(error) || error.code === 'ABORTED' || error.code === 'CLOSED') throw error;
      return error;
    }
  }

  /**
   * If the member's address may be unreachable from this client, a connected node is also asked to fetch its status,
   * and the first success is used.
   */
  private async request({ nodeId, address }: Target, timeoutMs: number): Promise<StatusResponse> {
    const direct = this.send({ kind: 'status', endpoint: address }, timeoutMs);
    const endpoint = nodeId === undefined ? undefined : this.engine.statusRelayFor(nodeId);
    if (nodeId === undefined || endpoint === undefined) return direct;
    const relayed = this.send({ kind: 'status', endpoint, nodeId }, timeoutMs);
    return Promise.any([direct, relayed]).catch(() =>
      // Both failed, so report the direct error. The exception is INVALID_ARGUMENT, which only means that this
      // client does not dial members. The relayed error then describes the member, and no connection is pending.
      direct.catch((error: unknown) =>
        KvorumError.is(error, 'INVALID_ARGUMENT') ? relayed.catch(throwAsFinal) : direct,
      ),
    );
  }

  /** Whether a node reports a quorum, or a majority of the voters has responded. */
  private get hasVerdict(): boolean {
    return [...this.responsesByNode.values()].some(({ health }) => {
      if (health === undefined) return false;
      const voters = health.members.filter(({ role }) => role !== 'learner' && role !== 'newcomer');
      const responding = voters.filter(({ nodeId }) => this.responsesByNode.has(nodeId));
      return health.hasQuorum || responding.length > voters.length / 2;
    });
  }

  private isAvailable(nodeId: string | undefined): boolean {
    const views = [...this.responsesByNode.values()].flatMap(({ health, ...response }) =>
      health ? [{ ...response, health }] : [],
    );
    return nodeId !== undefined && summarizeQuorum(views).unavailable?.includes(nodeId) === false;
  }

  private silenceError(address: string, pendingLookup: string | undefined): KvorumError {
    const waitedMs = this.timeoutMs - Math.max(0, this.leftMs);
    const cause = pendingLookup === undefined ? '' : `: ${pendingLookup}`;
    return new KvorumError('TIMEOUT', `${address} is not reachable: no response within ${waitedMs} ms${cause}`);
  }
}

/** Whether the request or its dial ran out of time, as opposed to being refused. */
function isSilence({ code, details, cause }: KvorumError): boolean {
  if (code === 'OVERLOADED') return false;
  return details['timeoutMs'] !== undefined || (KvorumError.is(cause) && isSilence(cause));
}

/** Drops the details by which an error would count as silence. */
function throwAsFinal(error: unknown): never {
  throw KvorumError.is(error) && isSilence(error) ? new KvorumError(error.code, error.message) : error;
}
