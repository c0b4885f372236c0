// Checks that a simulation plan (the input of a run) is deterministic by running it again. Without
// determinism, failures could not be reproduced, and the usual causes (state that outlives a run, or reading
// the real clock) are bugs themselves. The run hash shows whether two runs differ, checkpoints show roughly
// where, and two more runs find the first differing event.

import type { Plan } from '../plan/plan.js';
import type { SimulationObserver } from './trace-recorder.js';
import type { ScheduledEvent } from '../world/scheduler.js';
import { runSimulation, type SimulationOptions, type SimulationResult } from './simulator.js';

/** Where two runs of one plan diverged. */
export interface Divergence {
  /** A lower bound on the number of events that both runs share. */
  readonly eventsEqual: number;
  /** The first differing event in each run; `undefined` if the repeated runs diverged somewhere else. */
  readonly first: { readonly one: string; readonly other: string } | undefined;
  /** The hashes of the whole runs. */
  readonly hashes: readonly [string, string];
}

type SimulationRunner = (plan: Plan, options: SimulationOptions) => SimulationResult;

/** When this many checkpoints are stored, every other one is dropped and the interval doubles. */
const checkpointsMax = 1_024;

/** Records the run hash at regular event intervals, in bounded memory. */
export class RunHashCheckpoints implements SimulationObserver {
  /** Events between two checkpoints. */
  eventsPerCheckpoint = 64;
  readonly hashes: string[] = [];
  private eventCount = 0;

  event(_event: ScheduledEvent, hash: () => string): void {
    this.eventCount++;
    if (this.eventCount % this.eventsPerCheckpoint !== 0) return;
    this.hashes.push(hash());
    if (this.hashes.length < checkpointsMax) return;
    this.hashes.splice(0, this.hashes.length, ...this.hashes.filter((_, position) => position % 2 === 1));
    this.eventsPerCheckpoint *= 2;
  }
}

/**
 * Runs the plan again and compares with the result `before`. Returns `undefined` if they match; otherwise
 * locates the divergence with up to four more runs. `run` is the simulator.
 */
export function findDivergence(
  plan: Plan,
  before: SimulationResult,
  run: SimulationRunner = runSimulation,
): Divergence | undefined {
  const again = run(plan, {});
  if (again.hash === before.hash && again.events === before.events) return undefined;
  const hashes = [before.hash, again.hash] as const;
  const one = new RunHashCheckpoints();
  const other = new RunHashCheckpoints();
  run(plan, { observer: one });
  run(plan, { observer: other });
  const eventsEqual = countMatchingEvents(one, other);
  const window =
    one.eventsPerCheckpoint > other.eventsPerCheckpoint ? one.eventsPerCheckpoint : other.eventsPerCheckpoint;
  const events = [new EventWindowRecorder(eventsEqual, window), new EventWindowRecorder(eventsEqual, window)] as const;
  for (const observer of events) run(plan, { observer });
  const first = firstDifference(events[0].events, events[1].events);
  return { eventsEqual: eventsEqual + (first?.position ?? 0), first, hashes };
}

/** Describes `windowSize` events of a run, after skipping the first `skipped`. */
class EventWindowRecorder implements SimulationObserver {
  readonly events: string[] = [];
  private readonly skipCount: number;
  private readonly windowSize: number;
  private seenCount = 0;

  constructor(skipped: number, windowSize: number) {
    this.skipCount = skipped;
    this.windowSize = windowSize;
  }

  event(event: ScheduledEvent, hash: () => string): void {
    this.seenCount++;
    if (this.seenCount > this.skipCount && this.events.length < this.windowSize) {
      this.events.push(describeEvent(event, hash()));
    }
  }
}

function countMatchingEvents(one: RunHashCheckpoints, other: RunHashCheckpoints): number {
  // One list may have doubled its interval once more, so compare at the larger interval.
  const interval = Math.max(one.eventsPerCheckpoint, other.eventsPerCheckpoint);
  let common = 0;
  for (;;) {
    const next = common + interval;
    const hash = one.hashes[next / one.eventsPerCheckpoint - 1];
    if (hash === undefined || hash !== other.hashes[next / other.eventsPerCheckpoint - 1]) return common;
    common = next;
  }
}

function firstDifference(
  one: readonly string[],
  other: readonly string[],
): { position: number; one: string; other: string } | undefined {
  for (let position = 0; position < Math.max(one.length, other.length); position++) {
    const [a, b] = [one[position] ?? 'no event', other[position] ?? 'no event'];
    if (a !== b) return { position, one: a, other: b };
  }
  return undefined;
}

function describeEvent({ timeUs, kind, process, payload }: ScheduledEvent, hash: string): string {
  const who = process?.name ?? 'world';
  const bytes = payload === undefined ? '' : `, ${payload.length} bytes`;
  return `[${(timeUs / 1000).toFixed(3)}] ${who}: ${kind}${bytes}, hash ${hash}`;
}
