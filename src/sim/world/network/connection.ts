// A simulated connection between two processes. Each direction has its own delays, faults and counter, so
// every message's fate is a hash of (seed, link, counter).
//
// In `tcp` mode a lost message breaks the connection, and later messages are lost too. In `datagram` mode
// single messages are lost, duplicated and reordered while the link stays up; WebSockets never do that, but
// Raft must survive it. Snapshot transfer relies on ordering, so its frames stay ordered in both modes.

import { linkBacklogBytes, type LinkId } from '../../../base/env.js';
import { startsWithSnapshotFrame } from '../../../wire/snapshots/codec.js';
import { hashFraction, deriveStreamId } from '../hash-rng.js';
import type { ScheduledEvent, Scheduler } from '../scheduler.js';
import type { VirtualProcess } from '../machine/process.js';
import type { NetworkConditions, RouteState } from './routes.js';

export type { NetworkConditions } from './routes.js';
import { decodePeerFrames, encodePeerFrames } from '../../../wire/peers/codec.js';
export type LinkMode = 'tcp' | 'datagram';

/** What a connection needs to know of the network around it. */
export interface ConnectionContext {
  readonly scheduler: Scheduler;
  readonly seed: number;
  readonly conditions: NetworkConditions;
  routeBetween(fromHost: string, toHost: string): RouteState;
  /** Reports that an end received a message or a close from the other end in this event. */
  onReceived(fromHost: string, byHost: string): void;
  /** Reports that both ends of the connection are closed. */
  removeConnection(connection: Connection): void;
}

/** One end: the link as one process sees it. */
export interface Endpoint {
  readonly hostName: string;
  readonly process: VirtualProcess;
  readonly link: LinkId;
  /** True until the process closes the link or is notified that it is closed. */
  isOpen: boolean;
  readonly onMessage: (message: Uint8Array) => void;
  readonly onClosed: () => void;
  /** Set on the server's end of a client link. */
  readonly onDrained?: () => void;
}

interface Direction {
  readonly from: Endpoint;
  readonly to: Endpoint;
  readonly route: RouteState;
  readonly rngStreamId: number;
  /** Whether everything sent is silently dropped. */
  isBlackholed: boolean;
  /** The number of messages passed to `send`. */
  sentCount: number;
  /** No message is delivered before this. Microseconds. */
  lastDeliveryUs: number;
  undeliveredBytes: number;
  /** Whether the backlog threshold was exceeded and `onDrained` has not been called since. */
  hasBacklog: boolean;
  /** Messages held until the route reopens. `undefined` marks the end of the stream. */
  readonly queuedMessages: (Uint8Array | undefined)[];
}

/** The first messages in each direction are the handshake, which per-message faults do not affect. */
const handshakeMessageCount = 2;

export class Connection {
  private readonly context: ConnectionContext;
  private readonly mode: LinkMode;
  private readonly directions: readonly [Direction, Direction];
  /** Once set, nothing more that is sent arrives, and both ends are notified. */
  private isBroken = false;
  private resetEvent: ScheduledEvent | undefined;
  private randomDrawCount = 0;
  /** When the acceptor learns of the link. No other notification for it comes earlier. */
  private acceptedAtUs = 0;

  /** `name` must be unique among all connections, and the same in every run of the plan. */
  constructor(context: ConnectionContext, mode: LinkMode, name: string, dialer: Endpoint, acceptor: Endpoint) {
    this.context = context;
    this.mode = mode;
    const direction = (from: Endpoint, to: Endpoint): Direction => ({
      from,
      to,
      route: context.routeBetween(from.hostName, to.hostName),
      rngStreamId: deriveStreamId(`${name} ${from.hostName}>${to.hostName}`),
      isBlackholed: false,
      sentCount: 0,
      lastDeliveryUs: context.scheduler.nowUs,
      undeliveredBytes: 0,
      hasBacklog: false,
      queuedMessages: [],
    });
    this.directions = [direction(dialer, acceptor), direction(acceptor, dialer)];
  }

  get endpoints(): readonly [Endpoint, Endpoint] {
    return [this.directions[0].from, this.directions[0].to];
  }

  /** Sets the time at which the acceptor learns of the link. No message arrives before it. */
  acceptAt(timeUs: number): void {
    this.acceptedAtUs = timeUs;
    for (const direction of this.directions) direction.lastDeliveryUs = timeUs;
  }

  /** Returns false if the link is closed or its buffer is full. True does not guarantee delivery. */
  send(from: Endpoint, message: Uint8Array): boolean {
    const direction = this.directionFrom(from);
    const { route } = direction;
    if (!from.isOpen || direction.undeliveredBytes + message.length > route.bufferBytesMax) return false;
    const counter = direction.sentCount++;
    if (this.isBroken) return true;
    if (direction.isBlackholed) {
      direction.undeliveredBytes += message.length;
      return true;
    }
    const { loss, duplication } = route.conditions ?? this.context.conditions;
    const exposed = this.isSubjectToFaults(message, counter);
    if (exposed && hashFraction(this.context.seed, direction.rngStreamId, 4 * counter) < loss) {
      if (this.mode === 'tcp') this.reset();
      return true;
    }
    this.transmit(direction, message, counter);
    const doubled = hashFraction(this.context.seed, direction.rngStreamId, 4 * counter + 1) < duplication;
    if (exposed && this.mode === 'datagram' && doubled) this.transmit(direction, message, counter);
    return true;
  }

  bufferedBytes(from: Endpoint): number {
    return from.isOpen ? this.directionFrom(from).undeliveredBytes : 0;
  }

  /** Closes this end. Messages already sent still arrive, and then the other end is notified. */
  close(end: Endpoint): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    const direction = this.directionFrom(end);
    if (direction.isBlackholed) return;
    if (this.mustQueue(direction)) direction.queuedMessages.push(undefined);
    else this.notifyClosed(direction.to, this.arrivalUs(direction, 0) - this.context.scheduler.nowUs);
  }

  /** The process at this end died; the other end learns it after `delayUs`, or later on a slowed route. */
  onProcessDied(end: Endpoint, delayUs: number): void {
    end.isOpen = false;
    this.isBroken = true;
    const { to: other, route, lastDeliveryUs } = this.directionFrom(end);
    // The kernel still sends what the process wrote, so an idle connection closes before a busy one.
    const drainUs = lastDeliveryUs - this.context.scheduler.nowUs;
    const routeUs = route.conditions === undefined ? 0 : Math.max(route.conditions.latencyUsMin, drainUs);
    if (other.isOpen) this.notifyClosed(other, Math.max(delayUs, routeUs));
    else this.context.removeConnection(this);
  }

  /**
   * Breaks the connection. Each end is notified after its own delay, and messages in flight may or may not
   * arrive.
   */
  reset(): void {
    if (this.isBroken) return;
    this.isBroken = true;
    for (const direction of this.directions) {
      direction.queuedMessages.length = 0;
      direction.undeliveredBytes = 0;
      this.notifyClosed(direction.to, this.drawFraction() ** 3 * 500_000);
    }
  }

  /**
   * Makes the connection half-open: everything sent on the route, including a close, is silently dropped
   * until a later `reset`.
   */
  makeHalfOpen(route: RouteState): void {
    for (const direction of this.directions) if (direction.route === route) direction.isBlackholed = true;
  }

  /** Called when a route between the ends is cut. The link breaks unless the route is restored soon. */
  onRouteCut(refuses: boolean): void {
    if (this.isBroken) return;
    if (this.resetEvent !== undefined) {
      if (!refuses) return;
      this.resetEvent.cancelled = true;
    }
    // Models a heartbeat timeout, unless the route actively rejects traffic.
    const delayUs = refuses ? 1_000 : 5_000 + this.drawFraction() ** 3 * 3_000_000;
    this.resetEvent = this.context.scheduler.schedule(delayUs, 'fault', undefined, () => {
      this.resetEvent = undefined;
      this.reset();
    });
  }

  /** Called when a route is restored. Held messages are delivered in one burst. */
  onRouteRestored(): void {
    const [forward, back] = this.directions;
    if (forward.route.cutCount === 0 && back.route.cutCount === 0 && this.resetEvent !== undefined) {
      this.resetEvent.cancelled = true;
      this.resetEvent = undefined;
    }
    for (const direction of this.directions) this.flushQueuedMessages(direction);
  }

  private flushQueuedMessages(direction: Direction): void {
    if (direction.route.cutCount > 0 || direction.route.clogCount > 0) return;
    for (const message of direction.queuedMessages.splice(0)) {
      const arrivalUs = this.arrivalUs(direction, direction.sentCount, message?.length);
      if (message === undefined) this.notifyClosed(direction.to, arrivalUs - this.context.scheduler.nowUs);
      else this.deliver(direction, message, arrivalUs);
    }
  }

  private transmit(direction: Direction, message: Uint8Array, counter: number): void {
    const isHeld = this.mustQueue(direction);
    const isLost = isHeld && direction.route.cutCount > 0 && this.isSubjectToFaults(message, counter);
    if (this.mode === 'datagram' && isLost) return;
    direction.undeliveredBytes += message.length;
    if (direction.undeliveredBytes > linkBacklogBytes && direction.from.onDrained !== undefined) {
      direction.hasBacklog = true;
    }
    if (isHeld) {
      direction.queuedMessages.push(message);
      return;
    }
    const isAlone = this.mode === 'datagram' && this.isSubjectToFaults(message, counter);
    this.deliver(direction, message, this.arrivalUs(direction, counter, message.length, isAlone));
  }

  /**
   * Whether per-message faults apply. Handshakes are exempt, and so are snapshot frames in `datagram` mode.
   */
  private isSubjectToFaults(message: Uint8Array, counter: number): boolean {
    if (counter < handshakeMessageCount) return false;
    return this.mode === 'tcp' || !startsWithSnapshotFrame(message);
  }

  private deliver(direction: Direction, sent: Uint8Array, arrivalUs: number): void {
    const { to, route } = direction;
    const { scheduler } = this.context;
    let message = sent;
    if (route.termBitToFlip !== undefined) {
      message = withFlippedTermBit(sent, route.termBitToFlip) ?? sent;
      if (message !== sent) route.termBitToFlip = undefined;
    }
    const arrive = (): void => {
      this.onDelivered(direction, sent.length);
      // Deliver a copy: processes share no memory, and the sender may reuse its buffer.
      if (!to.isOpen) return;
      this.context.onReceived(direction.from.hostName, to.hostName);
      to.onMessage(new Uint8Array(message));
    };
    scheduler.schedule(arrivalUs - scheduler.nowUs, 'message', to.process, arrive, message);
  }

  private onDelivered(direction: Direction, bytes: number): void {
    direction.undeliveredBytes = Math.max(0, direction.undeliveredBytes - bytes);
    if (direction.undeliveredBytes > 0 || !direction.hasBacklog) return;
    direction.hasBacklog = false;
    const { from } = direction;
    this.context.scheduler.schedule(0, 'link', from.process, () => {
      if (from.isOpen) from.onDrained?.();
    });
  }

  /** The arrival time of a message sent now. Order is preserved unless `isAlone` is set. */
  private arrivalUs(direction: Direction, counter: number, bytes = 0, isAlone = false): number {
    const { route } = direction;
    const { seed, scheduler } = this.context;
    const { latencyUsMin, latencyUsMean, reordering } = route.conditions ?? this.context.conditions;
    const exponential = -Math.log(1 - hashFraction(seed, direction.rngStreamId, 4 * counter + 2)) * latencyUsMean;
    const travelUs = latencyUsMin + Math.min(exponential, 1_000_000);
    let leavesUs = scheduler.nowUs;
    if (route.bytesPerSecond !== Infinity) {
      leavesUs = Math.max(leavesUs, route.busyUntilUs) + (bytes * 1_000_000) / route.bytesPerSecond;
      route.busyUntilUs = leavesUs;
    }
    if (isAlone) {
      const draw = this.drawFraction();
      const factor = draw < reordering ? 1 + (9 * draw) / reordering : 1;
      return Math.max(this.earliestDeliveryUs(direction), leavesUs + factor * travelUs);
    }
    direction.lastDeliveryUs = Math.max(direction.lastDeliveryUs, leavesUs + travelUs);
    return direction.lastDeliveryUs;
  }

  private earliestDeliveryUs(direction: Direction): number {
    return Math.max(direction.lastDeliveryUs, this.context.scheduler.nowUs);
  }

  private notifyClosed(end: Endpoint, delayUs: number): void {
    const { scheduler } = this.context;
    const timeUs = Math.max(scheduler.nowUs + Math.max(0, delayUs), this.acceptedAtUs);
    scheduler.scheduleAt(timeUs, 'link', end.process, () => {
      const wasOpen = end.isOpen;
      end.isOpen = false;
      if (this.endpoints.every(({ isOpen }) => !isOpen)) this.context.removeConnection(this);
      if (!wasOpen) return;
      this.context.onReceived(this.directionFrom(end).to.hostName, end.hostName);
      end.onClosed();
    });
  }

  /** Whether a new message must wait, because the route is blocked or earlier messages are held. */
  private mustQueue({ queuedMessages, route }: Direction): boolean {
    return queuedMessages.length > 0 || route.cutCount > 0 || route.clogCount > 0;
  }

  private directionFrom(end: Endpoint): Direction {
    return this.directions[0].from === end ? this.directions[0] : this.directions[1];
  }

  private drawFraction(): number {
    return hashFraction(this.context.seed, this.directions[0].rngStreamId ^ 0x5bd1e995, this.randomDrawCount++);
  }
}

/** Returns the message with this bit set in its first term; `undefined` if it has no Raft frame. */
export function withFlippedTermBit(message: Uint8Array, bit: number): Uint8Array | undefined {
  const frames = decodePeerFrames(message);
  const index = frames.findIndex(({ kind }) => kind === 'raft');
  const frame = frames[index];
  if (frame?.kind !== 'raft') return undefined;
  const lifted = { ...frame.message, term: frame.message.term + 2 ** bit };
  return encodePeerFrames(frames.with(index, { kind: 'raft', message: lifted }));
}
