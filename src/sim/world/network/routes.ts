// The directed routes between hosts, and the faults currently active on each. A connection looks up its two
// routes once and reads their state for every message; faults modify that state.

/** The current latency and loss parameters. Faults change them during a run. */
export interface NetworkConditions {
  /** Latency in microseconds: a minimum, plus an exponentially distributed part with this mean. */
  latencyUsMin: number;
  latencyUsMean: number;
  /** Probabilities per message, 0 to 1. `duplication` and `reordering` have no effect in mode `tcp`. */
  loss: number;
  duplication: number;
  /** The share of messages that take up to ten times as long, and so are overtaken. */
  reordering: number;
}

/** The state of one directed route. */
export interface RouteState {
  readonly from: string;
  readonly to: string;
  /** The number of active cuts. Nothing passes while it is above 0. */
  cutCount: number;
  /** The number of active clogs. They hold messages without breaking connections. */
  clogCount: number;
  /** Infinite unless the route is throttled. */
  bytesPerSecond: number;
  /** The bytes that a connection may have in flight before `send` fails. */
  bufferBytesMax: number;
  /** A throttled route is busy until this virtual time. */
  busyUntilUs: number;
  /** The bit to flip in the term of the next Raft message. */
  termBitToFlip: number | undefined;
  /** Overrides the global conditions. */
  conditions: Readonly<NetworkConditions> | undefined;
}

/** The default for the bytes that a connection may have in flight before `send` fails. */
const bufferBytesMax = 16 * 1024 * 1024;

export class Routes {
  private readonly stateByRoute = new Map<string, RouteState>();

  /** Returns the route's shared state, creating it on first use. */
  getOrCreate(from: string, to: string): RouteState {
    const name = `${from}>${to}`;
    let state = this.stateByRoute.get(name);
    if (state === undefined) {
      const open = { cutCount: 0, clogCount: 0, bytesPerSecond: Infinity, busyUntilUs: 0 };
      state = { from, to, bufferBytesMax, ...open, termBitToFlip: undefined, conditions: undefined };
      this.stateByRoute.set(name, state);
    }
    return state;
  }

  /** Throttles a route, or removes the throttle if `to` is `undefined`. */
  throttle(route: RouteState, to: { bytesPerSecond: number; bufferBytesMax: number } | undefined): void {
    route.bytesPerSecond = to?.bytesPerSecond ?? Infinity;
    route.bufferBytesMax = to?.bufferBytesMax ?? bufferBytesMax;
    route.busyUntilUs = 0;
  }

  clearConditionOverrides(): void {
    for (const route of this.stateByRoute.values()) route.conditions = undefined;
  }
}
