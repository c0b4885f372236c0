// The scenarios of the model-based test of tasks, and their fast-check generators. A task's input is a small program that
// uses the kit's features, and a scenario is a list of what operators, deployments and the network do meanwhile.

import * as fc from 'fast-check';

export const queuePrefixes = ['a/', 'b/'] as const;
export type QueuePrefix = (typeof queuePrefixes)[number];

/** The queue of each worker. One queue has a single worker, so that one deployment can leave it without fitting code. */
export const workerQueues: readonly QueuePrefix[] = ['a/', 'a/', 'b/'];

export const attemptTimeoutMs = 400;
/** A wait of this length outlasts every scenario, so the task must still look healthy at the end. */
export const longWaitMs = 3_600_000;

/**
 * What a handler, step, undo or confirm does besides its write to `tx`.
 *
 * - `busy` takes a while, and reads a key that others write, so that it conflicts.
 * - `flaky` fails on its first call.
 * - `broken` fails for good while the outside service is down.
 * - `late` ignores its signal on its first call, and returns long after its timeout.
 * - `hung` does the same until the outside service is next repaired.
 */
export type Behavior = 'quick' | 'busy' | 'flaky' | 'broken' | 'late' | 'hung';

export interface WorkStep {
  readonly kind: 'work';
  readonly run: Behavior;
  readonly undo: Behavior | null;
  readonly confirm: Behavior | null;
}

export interface ChildrenStep {
  readonly kind: 'children';
  readonly queue: QueuePrefix;
  readonly children: readonly { readonly program: Program; readonly key: string | null }[];
  readonly undo: Behavior | null;
}

export type ProgramStep = WorkStep | ChildrenStep | { readonly kind: 'sleep' | 'receive'; readonly ms: number };

/** A plain handler, or a saga. */
export type Program = { readonly plain: Behavior } | { readonly steps: readonly ProgramStep[] };

export interface WorkerPlan {
  readonly code: number;
  /** Workers with different step names do not fit each other's sagas. */
  readonly stepPrefix: 'old' | 'new';
  readonly parallel: number;
  /** It runs the previous release, if the test has loaded that. */
  readonly isPreviousRelease: boolean;
}

/** Selects a task when the action runs: the `index`th of those that the preference matches, or else of the open ones. */
export interface Target {
  readonly prefer: 'any' | 'open' | 'parent' | 'grandparent' | 'running' | 'dead' | 'failing' | 'receiver';
  readonly index: number;
}

export const groups = ['g', 'h'] as const;
export type Group = (typeof groups)[number];

export type Action =
  | {
      kind: 'start';
      queue: QueuePrefix;
      program: Program;
      key: string | null;
      delayMs: number;
      copies: number;
      placement: { group?: Group; priority?: number };
    }
  | { kind: 'pauseGroup' | 'resumeGroup' | 'limitGroup' | 'cancelGroup'; queue: QueuePrefix; group: Group }
  | { kind: 'cancel' | 'discard' | 'forceDiscard' | 'status'; target: Target }
  | { kind: 'retry'; target: Target; steps: 'keep' | 'repeat' }
  | { kind: 'reschedule'; target: Target; delayMs: number }
  | { kind: 'send'; target: Target; isValid: boolean; id: string | null; isPreviousRelease: boolean }
  | { kind: 'retryDead' | 'discardDead' | 'pause' | 'resume' | 'unschedule'; queue: QueuePrefix }
  | { kind: 'limit'; queue: QueuePrefix; running: number | null; starts: number | null }
  | { kind: 'schedule'; queue: QueuePrefix; program: Program }
  | { kind: 'deploy'; slot: number; worker: WorkerPlan; isKilled: boolean }
  | { kind: 'loseResponses'; slot: number; ms: number }
  | { kind: 'restartNode' | 'toggleOutsideService' };

export interface Scenario {
  /** The seed of the cluster's delays. */
  readonly seed: number;
  readonly workers: readonly WorkerPlan[];
  readonly actions: readonly { readonly action: Action; readonly thenWaitMs: number }[];
}

function weighted<const Value>(...choices: readonly (readonly [weight: number, Value])[]): fc.Arbitrary<Value> {
  return fc.oneof(...choices.map(([weight, value]) => ({ weight, arbitrary: fc.constant(value) })));
}

const kind = <const Kind>(...names: Kind[]): fc.Arbitrary<Kind> => fc.constantFrom(...names);
const queue = kind(...queuePrefixes);
const slot = fc.nat(workerQueues.length - 1);
const key = weighted([4, null], [3, 'x'], [1, 'y']);
const behavior = weighted([6, 'quick'], [3, 'busy'], [2, 'flaky'], [3, 'broken'], [2, 'late'], [2, 'hung']);
const optionalBehavior = (absent: number): fc.Arbitrary<Behavior | null> =>
  fc.oneof({ weight: absent, arbitrary: fc.constant(null) }, { weight: 2, arbitrary: behavior });

const work = fc.record({ kind: kind('work'), run: behavior, undo: optionalBehavior(1), confirm: optionalBehavior(6) });
const waitMs = weighted([1, 0], [2, 300], [3, 2_500], [2, longWaitMs]);
const wait = fc.record({ kind: kind('receive', 'receive', 'sleep'), ms: waitMs });

function childrenStep(child: fc.Arbitrary<Program>): fc.Arbitrary<ProgramStep> {
  const children = fc.array(fc.record({ program: child, key }), { minLength: 1, maxLength: 3 });
  return fc.record({ kind: kind('children'), queue, children, undo: optionalBehavior(4) });
}

/** `depth` is the number of levels of children that it may have. */
function program(depth: number): fc.Arbitrary<Program> {
  const step: fc.Arbitrary<ProgramStep> = fc.oneof(
    { weight: 4, arbitrary: work },
    { weight: 3, arbitrary: wait },
    ...(depth === 0 ? [] : [{ weight: 2, arbitrary: childrenStep(program(depth - 1)) }]),
  );
  const saga = fc.record({ steps: fc.array(step, { minLength: 1, maxLength: 3 }) });
  return fc.oneof({ weight: 1, arbitrary: fc.record({ plain: behavior }) }, { weight: 2, arbitrary: saga });
}

/** A program that begins with `depth` levels of children. Few of `program` get that far before they fail or wait. */
function family(depth: number): fc.Arbitrary<Program> {
  if (depth === 0) return program(0);
  const children = childrenStep(fc.oneof(family(depth - 1), program(0)));
  return fc.tuple(children, fc.array(work, { maxLength: 1 })).map(([first, rest]) => ({ steps: [first, ...rest] }));
}

const workerPlan: fc.Arbitrary<WorkerPlan> = fc.record({
  code: fc.constantFrom(1, 2),
  stepPrefix: weighted([5, 'old'], [1, 'new']),
  parallel: fc.constantFrom(4, 1),
  isPreviousRelease: fc.boolean(),
});

const target = (...preferences: Target['prefer'][]): fc.Arbitrary<Target> =>
  fc.record({ prefer: kind(...preferences, 'any'), index: fc.nat(30) });
const delayMs = weighted([12, 0], [2, 1_500], [1, longWaitMs]);
const start = fc.record({
  kind: kind('start'),
  queue,
  program: fc.oneof(program(2), program(0), family(2)),
  key,
  delayMs,
  copies: weighted([3, 1], [1, 3]),
  placement: weighted(
    [4, {}],
    [2, { group: 'g' }],
    [1, { group: 'g', priority: 2 }],
    [1, { group: 'h' }],
    [1, { priority: 1 }],
  ),
});

const limit = fc.record({
  kind: kind('limit'),
  queue,
  running: weighted([3, 1], [2, 2], [1, null]),
  starts: weighted([3, null], [1, 4]),
});

const actionsByWeight: readonly (readonly [number, fc.Arbitrary<Action>])[] = [
  [8, start],
  [5, fc.record({ kind: kind('cancel'), target: target('grandparent', 'parent', 'open', 'running') })],
  [3, fc.record({ kind: kind('forceDiscard'), target: target('grandparent', 'parent', 'running', 'failing') })],
  [2, fc.record({ kind: kind('discard'), target: target('dead', 'failing') })],
  [3, fc.record({ kind: kind('retry'), target: target('dead', 'dead', 'failing'), steps: kind('keep', 'repeat') })],
  [1, fc.record({ kind: kind('reschedule'), target: target('open'), delayMs })],
  [2, fc.record({ kind: kind('status'), target: target('open', 'parent') })],
  [
    4,
    fc.record({
      kind: kind('send'),
      target: target('receiver', 'receiver', 'receiver', 'open'),
      isValid: weighted([3, true], [1, false]),
      id: weighted([1, null], [1, 'm']),
      isPreviousRelease: fc.boolean(),
    }),
  ],
  [4, fc.record({ kind: kind('resume', 'resume', 'pause', 'pause', 'retryDead', 'discardDead', 'unschedule'), queue })],
  [2, limit],
  [
    5,
    fc.record({
      kind: kind('pauseGroup', 'resumeGroup', 'limitGroup', 'cancelGroup', 'cancelGroup'),
      queue,
      group: weighted([4, 'g'], [1, 'h']),
    }),
  ],
  [1, fc.record({ kind: kind('schedule'), queue, program: program(1) })],
  [3, fc.record({ kind: kind('deploy'), slot, worker: workerPlan, isKilled: fc.boolean() })],
  [1, fc.record({ kind: kind('loseResponses'), slot, ms: weighted([1, 300], [1, 3_000]) })],
  [2, fc.record({ kind: kind('toggleOutsideService', 'toggleOutsideService', 'restartNode') })],
];

const timed = (action: fc.Arbitrary<Action>): fc.Arbitrary<Scenario['actions'][number]> =>
  fc.record({ action, thenWaitMs: weighted([2, 0], [2, 5], [3, 60], [3, 500], [1, 2_000]) });

/** A scenario begins with limits and starts, so that its other actions find tasks, often in a limited queue. */
export const scenarios: fc.Arbitrary<Scenario> = fc
  .record({
    seed: fc.nat(1_000),
    workers: fc.array(workerPlan, { minLength: workerQueues.length, maxLength: workerQueues.length }),
    limits: fc.array(timed(limit), { maxLength: 2 }),
    first: fc.array(timed(start), { minLength: 1, maxLength: 4 }),
    rest: fc.array(timed(fc.oneof(...actionsByWeight.map(([weight, arbitrary]) => ({ weight, arbitrary })))), {
      maxLength: 30,
      size: 'max',
    }),
  })
  .map(({ seed, workers, limits, first, rest }) => ({ seed, workers, actions: [...limits, ...first, ...rest] }));
