// The discrete-event scheduler: a heap of events ordered by (time, sequence), the virtual clock, and a
// rolling hash that identifies the run. Ties are broken by scheduling order. No simulation code may use real
// time or real randomness.

import { assert } from '../../base/assert.js';
import { Hash64 } from '../../base/hash.js';

/**
 * Event kinds and their codes in the hash. `timer` and `defer` also determine the order when a process
 * resumes.
 */
const hashCodeByEventKind = {
  timer: 1,
  defer: 2,
  message: 3,
  link: 4,
  disk: 5,
  store: 6,
  fault: 7,
  workload: 8,
} as const;

export type EventKind = keyof typeof hashCodeByEventKind;

/** The process that an event belongs to. */
export interface EventOwner {
  readonly name: string;
  /** Identifies the program in the hash. */
  readonly ordinal: number;
  readonly state: 'running' | 'paused' | 'dead';
  /** The process's events wait until this time. */
  readonly busyUntilUs: number;
  /** Keeps an event that came due while it is paused. */
  deferEvent(event: ScheduledEvent): void;
  /** Charges the CPU time of one event. */
  chargeEventCost(): void;
}

export interface ScheduledEvent {
  /** Microseconds of virtual time. */
  timeUs: number;
  /** Order of scheduling; breaks ties. */
  sequence: number;
  readonly kind: EventKind;
  /** The event is dropped if this process is dead, and held while it is paused. */
  readonly process: EventOwner | undefined;
  /** The delivered bytes, for the hash. */
  readonly payload: Uint8Array | undefined;
  readonly run: () => void;
  cancelled: boolean;
}

/** The bytes hashed at each end of a payload. Typical messages are hashed completely. */
const payloadHashBytes = 512;

export class Scheduler {
  /** Binary heap: every parent is due before its children. */
  private readonly heap: ScheduledEvent[] = [];
  private nextSequence = 1;
  /** The sequence number of the running event. */
  private currentSequence = 0;
  private readonly rollingHash = new Hash64();
  /** Microseconds since the world began. Never goes back. */
  nowUs = 0;
  /** Events run so far; dropped and cancelled ones are not counted. */
  eventCount = 0;

  /** Calls `run` after `delayUs` (0 or more) of virtual time, as an event of `process` if one is given. */
  schedule(
    delayUs: number,
    kind: EventKind,
    process: EventOwner | undefined,
    run: () => void,
    payload?: Uint8Array,
  ): ScheduledEvent {
    assert(delayUs >= 0, () => `event scheduled ${delayUs} µs in the past`);
    const event: ScheduledEvent = {
      timeUs: this.nowUs + Math.floor(delayUs),
      sequence: this.nextSequence++,
      kind,
      process,
      payload,
      run,
      cancelled: false,
    };
    this.push(event);
    return event;
  }

  /** As `schedule`, at an absolute time that has not passed. */
  scheduleAt(timeUs: number, kind: EventKind, process: EventOwner | undefined, run: () => void): ScheduledEvent {
    return this.schedule(timeUs - this.nowUs, kind, process, run);
  }

  /**
   * Requeues held events in the given order, ahead of everything else that is due now. A held message must
   * not be overtaken by one that arrives on the same link at this instant.
   */
  requeueDeferred(events: readonly ScheduledEvent[]): void {
    for (const [position, event] of events.entries()) {
      event.timeUs = this.nowUs;
      event.sequence = this.currentSequence + (position + 1) / (events.length + 1);
      this.push(event);
    }
  }

  /** Delays all pending timers of a process by `byUs`. */
  postponeTimers(process: EventOwner, byUs: number): void {
    const events = this.heap.splice(0);
    for (const event of events) {
      if (event.process === process && event.kind === 'timer') event.timeUs += byUs;
      this.push(event);
    }
  }

  /** No event is due before this time. */
  get nextEventUs(): number {
    return this.heap[0]?.timeUs ?? Infinity;
  }

  /** Runs the next event that is due up to `untilUs` and returns it; `undefined` when there is none. */
  step(untilUs: number): ScheduledEvent | undefined {
    for (;;) {
      const event = this.heap[0];
      if (event === undefined || event.timeUs > untilUs) {
        this.nowUs = Math.max(this.nowUs, untilUs);
        return undefined;
      }
      this.pop();
      if (event.cancelled) continue;
      const process = event.process;
      if (process !== undefined && process.state !== 'running') {
        if (process.state === 'paused') process.deferEvent(event);
        continue;
      }
      if (process !== undefined && process.busyUntilUs > event.timeUs) {
        // Keep its sequence number, so that events waiting for the same CPU stay in order.
        event.timeUs = process.busyUntilUs;
        this.push(event);
        continue;
      }
      this.nowUs = event.timeUs;
      this.currentSequence = Math.floor(event.sequence);
      this.eventCount++;
      this.addToHash(event);
      event.run();
      if (process !== undefined) process.chargeEventCost();
      return event;
    }
  }

  /** Hash of all events so far: equal for equal seeds, 16 hexadecimal digits. */
  hash(): string {
    return this.rollingHash.toHex();
  }

  /** Adds a fact to the hash that is not an event, for example a state hash. */
  addToRunHash(text: string): void {
    this.rollingHash.addText(text);
  }

  private addToHash(event: ScheduledEvent): void {
    this.rollingHash.addNumber(event.timeUs);
    this.rollingHash.addNumber(hashCodeByEventKind[event.kind] * 256 + (event.process?.ordinal ?? 0));
    const payload = event.payload;
    if (payload === undefined) return;
    if (payload.length <= 2 * payloadHashBytes) {
      this.rollingHash.addBytes(payload);
      return;
    }
    this.rollingHash.addNumber(payload.length);
    this.rollingHash.addBytes(payload.subarray(0, payloadHashBytes));
    this.rollingHash.addBytes(payload.subarray(payload.length - payloadHashBytes));
  }

  private push(event: ScheduledEvent): void {
    const heap = this.heap;
    let child = heap.length;
    heap.push(event);
    while (child > 0) {
      const parent = (child - 1) >> 1;
      const above = heap[parent] as ScheduledEvent;
      if (isBefore(above, event)) break;
      heap[child] = above;
      child = parent;
    }
    heap[child] = event;
  }

  private pop(): void {
    const heap = this.heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    let parent = 0;
    for (;;) {
      let child = 2 * parent + 1;
      if (child >= heap.length) break;
      const right = child + 1;
      if (right < heap.length && isBefore(heap[right] as ScheduledEvent, heap[child] as ScheduledEvent)) {
        child = right;
      }
      const below = heap[child] as ScheduledEvent;
      if (isBefore(last, below)) break;
      heap[parent] = below;
      parent = child;
    }
    heap[parent] = last;
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.timeUs < b.timeUs || (a.timeUs === b.timeUs && a.sequence < b.sequence);
}

/** The wall-clock time at which a run starts: in 2023, so that timestamps look realistic. */
export const wallStartMs = 1_700_000_000_000;
