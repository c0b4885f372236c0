// Whether a node can be asked for what is newest, or as new as the client knows. One that is being supplied,
// or that hears no leader, refuses such reads only after a while: for some time after that others are asked
// first. What may be older it can answer all the same. And how long such reads take at each node, which
// decides who is asked first.

import type { Revision } from '../../kv/commands.js';
import type { EngineContext } from './context.js';
import type { PendingRequest, SentRequest } from './pending-request.js';
import type { EngineRequest, EngineResult } from './requests.js';

export class ReadStanding {
  /** How many of the reads for the nearest node this one got lately. */
  share = 0;
  /** Milliseconds that a linearizable get takes here, smoothed; 0 before the first. */
  readMs = 0;
  /** How many gets went into that, since the node was connected or tried last. */
  samples = 0;
  triedAtMs = -Infinity;
  sampledAtMs = -Infinity;
  private readonly context: EngineContext;
  private isBehindUntilMs = -Infinity;

  constructor(context: EngineContext) {
    this.context = context;
  }

  /** The node has another process, or is connected anew. */
  reset(): void {
    this.isBehindUntilMs = -Infinity;
    this.readMs = 0;
    this.samples = 0;
  }

  /** The node is tried: the next sample takes the place of what is known, which is old. */
  beginTrial(nowMs: number): void {
    this.triedAtMs = nowMs;
    this.samples = 0;
  }

  /** A get was answered. One for each round trip is a sample: those of one message say the same. */
  measure(request: SentRequest, nowMs: number): void {
    if (request.sentAtMs < this.sampledAtMs || !isMeasured(request)) return;
    const tookMs = nowMs - request.sentAtMs;
    this.readMs = this.samples++ === 0 ? tookMs : 0.75 * this.readMs + 0.25 * tookMs;
    this.sampledAtMs = nowMs;
  }

  /** The node has answered the request, or refused it as one that it cannot do now. */
  heard(request: PendingRequest, isRefused: boolean): void {
    const { env, limits } = this.context;
    if (isRefused && request.readsRecent) this.isBehindUntilMs = env.clock.nowMs() + limits.readDenialMs;
    // That it had what one client knew says nothing of what others need.
    else if (request.readsNewest) this.isBehindUntilMs = -Infinity;
  }

  mayAnswer(request: PendingRequest, nowMs: number): boolean {
    return !request.readsRecent || this.isBehindUntilMs <= nowMs;
  }
}

/** Whether its time is that of the way: a range takes as long as it is, and a revision may be waited for. */
function isMeasured({ request, readsNewest }: PendingRequest): boolean {
  return readsNewest && request.kind === 'get' && request.minRevision === 0;
}

/**
 * Nodes whose latencies differ by less, or by less than this factor, are as near as each other: latencies are
 * measured seldom, and of a client that has just started they say little.
 */
const nearMs = 10;
const nearFactor = 2;

export function isFurther(latencyMs: number, thanMs: number): boolean {
  return latencyMs > thanMs * nearFactor && latencyMs > thanMs + nearMs;
}

/** Gets and time from one trial to the next, at least: too few are tries to show in the 99th percentile. */
const trialGetsMin = 256;
const trialMsMin = 5_000;
/** Tries of a follower, one after the other; the first that is not quick ends them. */
const triesMax = 3;
/** A follower is asked first once it takes less than this share of the time, and saves so much … */
const enterShare = 0.7;
const savedMsMin = 5;
/** … and until it takes this share of the leader's. */
const leaveShare = 0.9;
/** … or no get has shown that for so long: ranges alone would stay with it however slow it became. */
const sampleMsMax = 60_000;

/** A connection, as far as `ReadRoute` knows it. */
export interface ReadCandidate {
  readonly state: string;
  readonly isSuspect: boolean;
  readonly latencyMs: number;
  readonly reads: ReadStanding;
  doubt(nowMs: number): void;
  hasHeardSince(sinceMs: number): boolean;
}

/**
 * Who is asked first for a linearizable read that may go anywhere. A follower has to ask the leader in turn,
 * which costs the cluster more and is quicker only where the client's own way to the leader is the worse one.
 * Pings cannot tell that, so now and then there is a trial: a node whose pings leave it a chance is pinged
 * again, and when it has answered gets a real read.
 */
export class ReadRoute<Node extends ReadCandidate> {
  private readonly nodes: ReadonlyMap<string, Node>;
  /** Asked in place of the leader. */
  private follower: Node | undefined = undefined;
  private onTrial: Node | undefined = undefined;
  /** Reads that the node on trial was given. */
  private tries = 0;
  private getsSinceTrial = 0;
  private trialAtMs = -Infinity;

  constructor(nodes: ReadonlyMap<string, Node>) {
    this.nodes = nodes;
  }

  /** Another node leads, or none: what was compared holds no more. */
  reset(): void {
    this.follower = undefined;
    this.onTrial = undefined;
  }

  first(request: PendingRequest, leader: Node, nowMs: number): Node {
    const { follower } = this;
    if (follower !== undefined) {
      const isQuicker =
        follower.reads.samples > 0 && follower.reads.readMs < leaveShare * leader.reads.readMs;
      const isMeasuredLately = nowMs - follower.reads.sampledAtMs < sampleMsMax;
      if (!isQuicker || !isMeasuredLately || !isFit(follower, request, nowMs)) this.follower = undefined;
    }
    const usual = this.follower ?? leader;
    if (!isMeasured(request)) return usual;
    if (++this.getsSinceTrial >= trialGetsMin && nowMs >= this.trialAtMs + trialMsMin) {
      this.beginTrial(request, usual, leader, nowMs);
    }
    return this.goOnWithTrial(request, usual, leader, nowMs) ?? usual;
  }

  /** With the node that has waited longest for one. A trial that has come to nothing so far is over. */
  private beginTrial(request: PendingRequest, usual: Node, leader: Node, nowMs: number): void {
    this.getsSinceTrial = 0;
    this.trialAtMs = nowMs;
    this.tries = 0;
    const usualMs = usual.reads.readMs;
    let next: Node | undefined;
    for (const node of this.nodes.values()) {
      if (node === usual || !isFit(node, request, nowMs)) continue;
      const hasChance =
        node === leader ? leaveShare * node.latencyMs < usualMs : isFurther(usualMs, node.latencyMs);
      if (hasChance && (next === undefined || node.reads.triedAtMs < next.reads.triedAtMs)) next = node;
    }
    this.onTrial = next;
    if (next === undefined) return;
    next.reads.beginTrial(nowMs);
    next.doubt(nowMs);
    // A connection that is in use is not pinged by itself, and its latency may be that of the handshake.
    leader.doubt(nowMs);
  }

  /** The node on trial, if this read is one for it. */
  private goOnWithTrial(request: PendingRequest, usual: Node, leader: Node, nowMs: number): Node | undefined {
    const node = this.onTrial;
    if (node === undefined || !node.hasHeardSince(this.trialAtMs) || !isFit(node, request, nowMs))
      return undefined;
    if (node === leader) {
      // One read is enough: `first` compares it with the follower's.
      this.onTrial = undefined;
      return leader;
    }
    const { readMs, samples } = node.reads;
    // A leader that is near and slow is busy, and the follower would have to wait for it as well.
    if (samples < this.tries || !isFurther(leader.latencyMs, node.latencyMs)) return undefined;
    const usualMs = usual.reads.readMs;
    if (samples > 0 && (readMs >= enterShare * usualMs || readMs > usualMs - savedMsMin)) {
      this.onTrial = undefined;
      return undefined;
    }
    if (this.tries++ === triesMax) {
      this.follower = node;
      this.onTrial = undefined;
    }
    return node;
  }
}

function isFit(node: ReadCandidate, request: PendingRequest, nowMs: number): boolean {
  return node.state === 'ready' && !node.isSuspect && node.reads.mayAnswer(request, nowMs);
}

/**
 * The newest revision that this client was told of, by any answer or watch: its weaker reads show no less,
 * whoever answers them and whoever leads ("read your writes" and "monotonic reads"; D. Terry et al., 1994). A
 * node that has not come so far makes the client ask another one.
 */
export class SeenRevision {
  private newest: Revision = 0;

  get revision(): Revision {
    return this.newest;
  }

  heard(answer: EngineResult): void {
    if ('revision' in answer) this.saw(answer.revision);
  }

  saw(revision: Revision): void {
    if (revision > this.newest) this.newest = revision;
  }

  /**
   * The request as it is sent. What is read as of a revision is the same for ever, and a linearizable read
   * shows no less by itself.
   */
  bounding(request: EngineRequest): EngineRequest {
    if (!('minRevision' in request) || request.consistency.kind === 'linearizable') return request;
    if (request.revision > 0 || request.minRevision >= this.newest) return request;
    return { ...request, minRevision: this.newest };
  }
}
