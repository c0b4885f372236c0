// Checks that every task that has not ended is listed with a true cause. The model's own graph of who waits for whom says
// which tasks need an operator, and the statuses, lists, counts and the overview must all agree with it.

import type { TaskState, TaskStatus } from '../../../../src/kit/index.js';
import { readOverview } from '../../../../src/kit/overview/overview.js';
import { hasEnded, stepsOf, type ModelTask } from './model.js';
import { groups, longWaitMs, queuePrefixes } from './scenario.js';
import type { World } from './world.js';

const unfinishedStates: readonly TaskState[] = ['ready', 'delayed', 'waiting', 'running', 'stuck', 'dead'];

export type Statuses = ReadonlyMap<string, TaskStatus>;

/** A reason for which a task cannot end: its cause and the task that needs the operator, such as `dead a/t1`. */
interface Blockers {
  readonly certain: Set<string>;
  /** Tasks that no worker could run, but that wait for something else at the moment. */
  readonly possible: Set<string>;
  /** Tasks that should still make progress. */
  readonly active: Set<string>;
}

/** Returns the listed tasks, and what is wrong with them. Tasks that are still moving count as wrong. */
export async function diagnose(world: World): Promise<{ statuses: Statuses; complaints: string[] }> {
  const statuses = new Map<string, TaskStatus>();
  const complaints: string[] = [];
  for (const prefix of queuePrefixes) {
    for (const state of unfinishedStates) {
      for (const status of await world.queues[prefix].list(state).all()) {
        if (statuses.has(prefix + status.id)) complaints.push(`${prefix}${status.id} is listed twice`);
        statuses.set(prefix + status.id, status);
      }
    }
  }
  await world.sync();
  for (const task of world.model.tasks.values()) {
    const status = statuses.get(task.name);
    if (hasEnded(task) !== (status === undefined))
      complaints.push(`${task.name} is ${task.outcome}, and listed as ${status?.state}`);
    const complaint = status && checkStatus(world, statuses, task, status);
    if (complaint !== undefined) complaints.push(`${task.name} ${complaint}: ${JSON.stringify(status)}`);
  }
  if (complaints.length === 0) complaints.push(...(await checkFigures(world, statuses)));
  return { statuses, complaints };
}

function checkStatus(world: World, statuses: Statuses, task: ModelTask, status: TaskStatus): string | undefined {
  const { state, blockedBy } = status;
  if ((state === 'dead') !== (task.outcome === 'dead')) return 'has the wrong state';
  if (state === 'dead' || state === 'stuck') {
    if (status.error === undefined) return 'shows no error';
    return state === 'dead' || hasReasonToBeStuck(world, task, status) ? undefined : 'is stuck without a reason';
  }
  const blockers: Blockers = { certain: new Set(), possible: new Set(), active: new Set() };
  findBlockers(world, statuses, [task], blockers);
  const { certain, possible, active } = blockers;
  if (active.size > 0) return `waits for ${[...active].join(', ')}, which has neither ended nor shows why`;
  if (blockedBy === undefined)
    return certain.size === 0 ? undefined : `looks healthy, but is blocked by ${[...certain].join(', ')}`;
  const shown = `${blockedBy.cause} ${blockedBy.prefix}${blockedBy.id}`;
  return certain.has(shown) || possible.has(shown) ? undefined : 'shows a false cause';
}

/** `path` leads from the task that is being checked to the one to examine. */
function findBlockers(world: World, statuses: Statuses, path: readonly ModelTask[], found: Blockers): void {
  const { model, kv } = world;
  const task = path.at(-1) as ModelTask;
  const status = statuses.get(task.name);
  if (path.indexOf(task) < path.length - 1) {
    for (const { name } of path) found.certain.add(`deadlock ${name}`);
    return;
  }
  if (status === undefined) return void found.active.add(task.name);
  const { state, waitingFor, dueMs = 0 } = status;
  if (state === 'dead' || state === 'stuck') return void found.certain.add(`${state} ${task.name}`);
  const holder = state === 'waiting' ? model.keyHolder(task) : undefined;
  const awaited = waitingFor?.kind === 'children' ? model.awaitedChildren(task) : holder ? [holder] : [];
  const isLongWait = dueMs > kv.clock.wallMs() + longWaitMs / 2 && task.stopped === undefined;
  const isWaiting = awaited.length > 0 || isLongWait;
  const lacksCode = fittingWorkers(world, task, status).length === 0;
  if (lacksCode) (isWaiting ? found.possible : found.certain).add(`code ${task.name}`);
  else if (!isWaiting) found.active.add(task.name);
  for (const next of awaited) findBlockers(world, statuses, [...path, next], found);
}

function fittingWorkers({ workers }: World, task: ModelTask, { code = 1 }: TaskStatus): World['workers'] {
  return workers.filter((worker) => worker.queue === task.queue && worker.code >= code);
}

function hasReasonToBeStuck(world: World, task: ModelTask, status: TaskStatus): boolean {
  const { decision, stepName } = task;
  const steps = stepsOf(task);
  const isBroken = steps.some(
    (step) => decision !== undefined && (step as Record<string, unknown>)[decision] === 'broken',
  );
  const fits = fittingWorkers(world, task, status).some(({ stepPrefix }) => stepName?.startsWith(stepPrefix) ?? true);
  return (isBroken && world.outside.isDown) || !fits;
}

async function checkFigures(world: World, statuses: Statuses): Promise<string[]> {
  const complaints: string[] = [];
  const { summaries } = await readOverview(world.kv, queuePrefixes);
  for (const [at, prefix] of queuePrefixes.entries()) {
    const listed = [...statuses].flatMap(([name, status]) => (name.startsWith(prefix) ? [status] : []));
    const count = (wanted: TaskState): number => listed.filter(({ state }) => state === wanted).length;
    const blocked = listed.filter(({ blockedBy }) => blockedBy !== undefined).length;
    const counts = await world.queues[prefix].counts();
    for (const group of groups) {
      const { ended: _, workers: __, ...own } = await world.queues[prefix].counts({ group });
      const unfinished = own.ready + own.delayed + own.waiting + own.running + own.dead;
      if (unfinished !== listed.filter((status) => status.group === group).length)
        complaints.push(`the group ${group} of ${prefix} has the counts ${JSON.stringify(own)}`);
    }
    const summary = summaries[at];
    const expected = [count('stuck'), count('dead'), count('stuck'), count('dead'), blocked, 0].join();
    const shown = [
      counts.stuck,
      counts.dead,
      summary?.stuck,
      summary?.dead,
      summary?.blocked,
      summary?.overdueSchedules,
    ];
    if (shown.join() !== expected) complaints.push(`${prefix} has the figures ${shown.join()} instead of ${expected}`);
  }
  return complaints;
}
