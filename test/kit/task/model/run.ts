// Runs one scenario of the model-based test. After its actions, every task must end or show a true cause. An operator who
// acts only on what is shown must then be able to end all of them, and the effects of each must match its outcome.

import * as fc from 'fast-check';
import { diagnose, type Statuses } from './diagnosis.js';
import { standingRuns, stepsOf, type ModelTask } from './model.js';
import { Operator } from './operator.js';
import { attemptTimeoutMs, groups, queuePrefixes, scenarios, type Scenario } from './scenario.js';
import { World, type Kit } from './world.js';

/** Longer than the longest backoff, and than the interval at which a parent checks its children. */
const settleMsMax = 400_000;
const repairRoundsMax = 20;

/** Runs `count` scenarios, and returns how often each situation occurred. KVORUM_KIT_SHRINK=1 shrinks one that fails. */
export async function checkModel(count: number, seed: number, previousKit?: Kit): Promise<Map<string, number>> {
  const situations = new Map<string, number>();
  await fc.assert(
    fc.property(scenarios, (scenario) => runScenario(scenario, previousKit, situations)),
    {
      numRuns: count,
      seed,
      endOnFailure: process.env['KVORUM_KIT_SHRINK'] !== '1',
      // Bias would make most scenarios small.
      plugins: [fc.unbiased()],
    },
  );
  return situations;
}

export async function runScenario(
  scenario: Scenario,
  previousKit: Kit | undefined,
  situations: Map<string, number>,
): Promise<void> {
  await using world = await World.start(scenario.seed, previousKit);
  const operator = new Operator(world, situations);
  for (const [slot, plan] of scenario.workers.entries()) world.deploy(slot, plan);
  for (const { action, thenWaitMs } of scenario.actions) {
    await operator.perform(action);
    if (thenWaitMs > 0) await world.cluster.advance(thenWaitMs);
    throwIfViolated(world);
  }
  if (world.model.hasPreviousRelease) operator.count('a worker of the previous release ran');
  await checkOverdueHandlers(world, operator);
  for (const queue of queuePrefixes)
    for (const kind of ['unschedule', 'resume'] as const) await operator.perform({ kind, queue });
  for (const queue of queuePrefixes)
    for (const group of groups) await operator.perform({ kind: 'resumeGroup', queue, group });
  upgradeWorkers(world);
  let statuses = await settle(world);
  for (const { state, blockedBy, waitingFor } of statuses.values())
    operator.count(blockedBy ? `blocked by ${blockedBy.cause}` : `left ${waitingFor?.kind ?? state}`);
  world.outside.isDown = false;
  for (let round = 0; statuses.size > 0; round++) {
    world.model.require(round < repairRoundsMax, `the operator cannot end ${[...statuses.keys()].join(', ')}`);
    await repair(world, operator, statuses);
    statuses = await settle(world);
  }
  for (const task of world.model.tasks.values()) await checkEndedTask(world, operator, task);
  await checkNothingIsLeft(world);
  throwIfViolated(world);
  world.cluster.check();
}

/** A task with a group or a priority waits for a worker of this release, so the deployment must end. */
function upgradeWorkers(world: World): void {
  if (!world.model.tasks.values().some(({ hasBacklog }) => hasBacklog)) return;
  for (const [slot, worker] of world.workers.entries())
    if (worker.isPreviousRelease) world.deploy(slot, { ...worker, isPreviousRelease: false });
}

function throwIfViolated({ model }: World): void {
  if (model.violations.length > 0) throw new Error(model.violations.slice(0, 5).join('\n'));
}

/** `limits()` must name each handler that hangs in a queue with a limit. */
async function checkOverdueHandlers(world: World, operator: Operator): Promise<void> {
  const { model, cluster, queues } = world;
  const hung = queuePrefixes.flatMap((prefix) => (model.queues[prefix].running ? model.countedCalls(prefix) : []));
  if (hung.length === 0 || model.hasPreviousRelease) return;
  await cluster.advance(6 * attemptTimeoutMs);
  for (const { task, worker } of hung.filter((call) => model.calls.has(call))) {
    const { overdue = [] } = await queues[worker.queue].limits();
    model.require(
      overdue.some(({ id }) => worker.queue + id === task),
      `limits() does not name the overdue ${task}`,
    );
    operator.count('an overdue handler held a place');
  }
}

/** Lets time pass until each task has ended or shows why not. */
async function settle(world: World): Promise<Statuses> {
  for (let [waitMs, waitedMs] = [200, 0]; ; waitMs = Math.min(1.5 * waitMs, 20_000)) {
    world.outside.releaseHungCalls();
    await world.cluster.advance(Math.ceil(waitMs));
    waitedMs += waitMs;
    const { statuses, complaints } = await diagnose(world);
    throwIfViolated(world);
    if (complaints.length === 0) return statuses;
    if (waitedMs > settleMsMax) throw new Error(`after ${Math.round(waitedMs)} ms:\n${complaints.join('\n')}`);
  }
}

/** Acts on each task that a status names as a cause, and ends the healthy long waits. */
async function repair(world: World, operator: Operator, statuses: Statuses): Promise<void> {
  const { tasks } = world.model;
  const named = [...statuses].flatMap(([name, { state, blockedBy, waitingFor }]) => {
    if (blockedBy !== undefined) return [blockedBy.prefix + blockedBy.id];
    return state === 'waiting' || waitingFor?.kind === 'children' ? [] : [name];
  });
  for (const name of new Set(named)) {
    const task = tasks.get(name) as ModelTask;
    if (task.outcome === 'dead' && task.deaths === 1) await operator.retry(task, 'keep');
    else await operator.discard(task, task.outcome !== 'dead');
  }
}

async function checkEndedTask(world: World, operator: Operator, task: ModelTask): Promise<void> {
  const { model } = world;
  const { name, outcome, program, effects } = task;
  const steps = stepsOf(task);
  const standing = standingRuns(task);
  const details = await world.handle(task).inspect();
  const isConfirmed = (id: string): boolean => effects.some((effect) => effect.kind === 'confirm' && effect.id === id);
  const lacking = (kind: 'undo' | 'confirm'): string[] =>
    standing.flatMap(({ step, id }) => {
      const definition = steps[step];
      return definition?.kind === 'work' && definition[kind] !== null && !isConfirmed(id) ? [id] : [];
    });
  model.require(details?.state === outcome, `${name} is ${outcome}, but inspect shows ${details?.state}`);
  if (outcome === 'succeeded') {
    const due = 'plain' in program ? [-1] : steps.flatMap(({ kind }, at) => (kind === 'work' ? [at] : []));
    const missing = due.filter((step) => !standing.some((effect) => effect.step === step));
    model.require(missing.length === 0, `${name} succeeded without the writes of the steps ${missing.join()}`);
    model.require(lacking('confirm').length === 0 || task.mayRepeat, `${name} succeeded without all confirms`);
  } else {
    const kind = details?.skipped?.kind ?? 'undo';
    const recorded = outcome === 'discarded' ? (details?.skipped?.steps.map(({ id }) => id) ?? []) : [];
    const unrecorded = lacking(kind).filter((id) => !recorded.includes(id));
    const isExcused = task.mayRepeat && kind === 'confirm';
    model.require(
      unrecorded.length === 0 || isExcused,
      `${name} is ${outcome} without the ${kind} of ${unrecorded.join()}`,
    );
    if (recorded.length > 0) operator.count(`a discard left out the ${kind} of a step`);
  }
  const shown = details?.messages?.excerpts.map(({ data }) => JSON.parse(data.text) as unknown) ?? [];
  for (const { value } of task.messages) {
    const copies = [...task.received, ...shown].filter((other) => other === value).length;
    const isKept = copies === 1 || (copies === 0 && model.hasPreviousRelease);
    model.require(isKept, `the message ${value} to ${name} was received or is shown ${copies} times`);
    operator.count(task.received.includes(value) ? 'a message was received' : 'a message was left');
  }
}

/** No ordering key, place, journal or request may outlive the tasks, and no key of a group its purge. */
async function checkNothingIsLeft({ kv, model, queues }: World): Promise<void> {
  for (const queue of Object.values(queues)) for (const group of groups) await queue.purge({ group });
  const keys = (await kv.range({ start: 'a/', end: 'b0', keysOnly: true }).all()).map(({ keyText }) => keyText);
  const left = keys.filter((key) => /^.\/(q|at|kw|k|run|dead|j|cancel|cron|gl)\/|^.\/g\/[gh]/.test(key));
  model.require(left.length === 0, `keys are left after all tasks have ended: ${JSON.stringify(left)}`);
}
