// The public types of `explore`. They are kept apart so that users' compilers do not load the server's declarations.

import type { KvorumClient } from '../../client/client.js';

/**
 * A kind of fault that `explore` injects at a request.
 *
 * - `crashBefore`, `crashAfter`: the instance dies before the write is sent, or before it gets the result.
 * - `freeze`: the instance is paused, and then goes on.
 * - `noResponse`: the write reaches the cluster, but no response comes back.
 * - `cutOff`: the instance cannot reach the cluster.
 * - `lag`: a follower falls behind, with the watches and weak reads that it serves.
 * - `compaction`: the history is compacted while an instance is down or cut off.
 * - `failover`: the leading node loses power.
 * - `slow`: one response takes a second, so other work overtakes it.
 * - `deploy`: the instance gets SIGTERM, takes no new calls, and is killed if it still runs after 30 s.
 * - `partnerError`, `partnerNoResponse`: a call to a partner fails without an effect, or after its effect.
 *   In its long form, `partnerError` keeps the partner down until a retry loop gives up.
 * - `partnerDelay`: a call to a partner takes a second, or as long as an outage.
 * - `webhookDelay`: a partner's call to a service arrives a second or an outage late, so later ones overtake it.
 * - `webhookRepeat`: a partner's call to a service arrives twice, at the same time or an outage apart.
 * - `stickyCaller`: after another fault, the caller retries at the same instance, which shows one that stays broken.
 * - `clockSkew`: the clock of one instance is a second behind or ahead. It is tried only if `include` names it.
 */
export type FaultKind =
  | 'crashBefore'
  | 'crashAfter'
  | 'freeze'
  | 'noResponse'
  | 'cutOff'
  | 'lag'
  | 'compaction'
  | 'failover'
  | 'slow'
  | 'deploy'
  | 'partnerError'
  | 'partnerNoResponse'
  | 'partnerDelay'
  | 'webhookDelay'
  | 'webhookRepeat'
  | 'stickyCaller'
  | 'clockSkew';

/** One fault of a run. */
export interface ExploreFault {
  readonly kind: FaultKind;
  /** The service and its request, with `*` for ids. */
  readonly at: string;
  /** Which of the requests that match `at` it hits, from 1. */
  readonly nth: number;
  /** The form of the fault, if it is not the usual one. */
  readonly variant?: 'brief' | 'after' | 'watchers' | 'ownWatch' | 'otherFollower' | 'otherInstance' | 'long' | 'ahead';
}

/** Everything that determines one run. Copy it from the error of `explore`. */
export interface ExploreReplay {
  readonly seed: number;
  /** The date at which the run starts, in ISO 8601. Without it, that is 2023-11-14T22:13:20Z. */
  readonly startDate?: string;
  readonly nodes: number;
  /** How long a freeze or a network fault lasts, in virtual milliseconds. */
  readonly outageMs: number;
  readonly faults: readonly ExploreFault[];
  /** Whether the caller retries at the instance that has thrown an error. */
  readonly stickyCaller?: boolean;
}

/** Options of `explore`. */
export interface ExploreOptions {
  /**
   * The most runs that the search may take, 1 .. 100,000. By default, it takes as many as its planned faults need, and
   * some for a sample of pairs. The runs that look for the cause of a failure do not count.
   */
  readonly runs?: number | undefined;
  /**
   * Whether each planned fault or pair gets a run of its own, where no other can hide its effect, and the writes of locks
   * and of the kit get every fault. That takes several times as long. Default false: one run carries up to 12 of them.
   */
  readonly thorough?: boolean | undefined;
  /** An integer 0 .. 2^32-1 that determines delays, random ids and the choice of pairs. Default 1. */
  readonly seed?: number | undefined;
  /** The date at which every run starts, as a `Date` or in Unix milliseconds. A replay has its own. Default: now. */
  readonly startDate?: Date | number | undefined;
  /** The kinds of fault to leave out. */
  readonly exclude?: readonly FaultKind[] | undefined;
  /** The kinds of fault to add to the default ones. Only `clockSkew` is not among those. */
  readonly include?: readonly FaultKind[] | undefined;
  /** Repeats one run instead of searching. `runs`, `thorough`, `seed`, `exclude` and `include` then have no effect. */
  readonly replay?: ExploreReplay | undefined;
  /** Whether a failure tells its whole story, with whole values. By default, the story fits on one screen. */
  readonly fullStory?: boolean | undefined;
  /** Ends the search, which then rejects with ABORTED. */
  readonly signal?: AbortSignal | undefined;
  /** Receives a line of progress every five seconds, and the summary of a pass. By default they go to stderr. */
  readonly log?: ((text: string) => void) | undefined;
}

/** What a search that has passed did and did not try. */
export interface ExploreResult {
  /** The number of different runs, including the one without faults. */
  readonly runs: number;
  /** The number of runs in which more than one fault fired. */
  readonly combinations: number;
  /** The usual length of an outage, which was derived from the TTLs and timeouts in use. */
  readonly outageMs: number;
  /** Each kind of request, with the faults that fired at it. */
  readonly tried: readonly {
    readonly request: string;
    readonly faults: readonly FaultKind[];
    /** Whether the request occurs only after another fault. */
    readonly isRecovery: boolean;
  }[];
  /** What was left out, in sentences. */
  readonly untried: readonly string[];
  /** The text that `log` has received. */
  readonly summary: string;
}

/** Options of a service in a scenario. */
export interface ServiceOptions {
  /** How many instances run at a time, 1 .. 10. Default 2. */
  readonly instances?: number | undefined;
  /** The default timeout of the instances' clients, as in `connect`. Default 10,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether the caller retries after this error. A crashed instance gives UNAVAILABLE and a silent one TIMEOUT, both with
   * the outcome `unknown`. By default, the caller retries those two, kvorum's retryable errors and, once a fault has
   * fired, every error. It gives up two minutes after the last fault. A failed assertion is never retried.
   */
  readonly retry?: ((error: unknown) => boolean) | undefined;
}

/**
 * Runs `request` in one instance of a service, as a load balancer would: the instances take turns, and a request that
 * fails is retried. Each attempt takes 100 ms to arrive. A request that calls `process.exit(0)` in every instance, and
 * again in a new one, resolves with `undefined`.
 */
export type ServiceCaller<Service> = <Result>(
  request: (service: Service) => Result | PromiseLike<Result>,
) => Promise<Result>;

/** A call to a partner that a fault makes fail. */
export interface PartnerFailure {
  /** After `partnerNoResponse`, the fake has executed the call. After `partnerError`, it has not. */
  readonly kind: 'partnerError' | 'partnerNoResponse';
  /** The name of the method, such as `charges.create`. It is empty if the partner is a function. */
  readonly method: string;
  readonly args: readonly unknown[];
}

/** Options of a fake partner. */
export interface PartnerOptions {
  /**
   * Makes the result of a failed call, such as a response with status 503. If it throws or returns an error, the call
   * rejects with that. By default, the call rejects with an error whose `code` is ECONNREFUSED if it had no effect, and
   * ECONNRESET if its response was lost.
   */
  readonly failure?: ((call: PartnerFailure) => unknown) | undefined;
}

/** A fake as the services see it: each of its functions returns a promise. */
export type Partner<Fake> = Fake extends (...args: never[]) => PromiseLike<unknown>
  ? Fake
  : Fake extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : Fake extends Iterable<unknown> | Date
      ? Fake
      : Fake extends object
        ? { [Name in keyof Fake]: Partner<Fake[Name]> }
        : Fake;

/** What a scenario works with. Each run has a new one, with an empty cluster. */
export interface ExploreWorld {
  /** The scenario's own client, for its setup and its assertions. It never crashes, and is never cut off. */
  readonly kv: KvorumClient;
  /**
   * Starts the instances of a service, and returns their caller. `start` runs once for each instance, with that instance's
   * client, and again after each crash. `name` has 1 to 40 letters, digits, `.`, `_` or `-`.
   *
   * @example
   * ```ts
   * import { explore } from 'kvorum/testing';
   *
   * await explore(async (world) => {
   *   const call = world.service('users', (kv) => ({ save: (name: string) => kv.put(`users/${name}`, '') }));
   *   await call((users) => users.save('ada'));
   * });
   * ```
   */
  service<Service>(
    name: string,
    start: (kv: KvorumClient) => Service | PromiseLike<Service>,
    options?: ServiceOptions,
  ): ServiceCaller<Service>;
  /**
   * Wraps the fake of another system: a function, or an object with methods. The services' calls to it appear in the
   * story and get faults. Every call returns a promise, and ends early if an `AbortSignal` among its arguments aborts.
   * The calls that the fake makes to a service are webhooks, which may arrive late or twice. `name` follows the rule for
   * services.
   *
   * @example
   * ```ts
   * import { explore } from 'kvorum/testing';
   *
   * await explore(async (world) => {
   *   const charged = new Set<string>();
   *   const bank = world.partner('bank', { charge: (order: string) => void charged.add(order) });
   *   const call = world.service('shop', () => ({ pay: (order: string) => bank.charge(order) }));
   *   await call((shop) => shop.pay('o1'));
   * });
   * ```
   */
  partner<Fake extends object>(name: string, fake: Fake, options?: PartnerOptions): Partner<Fake>;
  /**
   * Waits until all faults have ended, the leases of dead instances have expired, and background work is done. No fault
   * is injected after the scenario's last `settle`.
   *
   * @example
   * ```ts
   * import { explore } from 'kvorum/testing';
   *
   * await explore(async (world) => {
   *   world.service('worker', (kv) => kv.put('started', ''));
   *   await world.settle();
   *   if ((await world.kv.get('started')) === undefined) throw new Error('no worker has started');
   * });
   * ```
   */
  settle(): Promise<void>;
  /**
   * Lets `ms` pass, at most ten years, and simulates only the moments at which something is due. Timers, delayed tasks and
   * schedules run at their times, and keys with a TTL expire. A timer or schedule that would repeat over 100 times, and
   * more often than daily, runs only a few times and at the end. Living instances keep their locks and leases. Rejects with
   * INVALID_ARGUMENT for another length.
   *
   * @example
   * ```ts
   * import { explore } from 'kvorum/testing';
   *
   * await explore(async (world) => {
   *   const call = world.service('trials', (kv) => kv);
   *   await call((kv) => kv.put('trials/ada', '', { ttlMs: 7 * 86_400_000 }));
   *   await world.skip(8 * 86_400_000);
   *   if ((await world.kv.get('trials/ada')) !== undefined) throw new Error('the trial has not ended');
   * });
   * ```
   */
  skip(ms: number): Promise<void>;
  /**
   * Adds a line to the story of a failure.
   *
   * @example
   * ```ts
   * import { explore } from 'kvorum/testing';
   *
   * await explore(async (world) => {
   *   const charge = (order: string) => world.note(`the bank charges ${order}`);
   *   world.service('shop', (kv) => kv.put('orders/1', 'new').then(() => charge('1')));
   *   await world.settle();
   * });
   * ```
   */
  note(text: string): void;
}

/** Starts services, drives them and asserts. It runs many times, so it must create all of its state itself. */
export type Scenario = (world: ExploreWorld) => unknown;
