// Runs the scenario without faults, and checks that it passes and does the same thing twice.

import { asBuffer } from '../../../base/bytes.js';
import type { RunPlan } from '../plan.js';
import { describeEnd } from '../report/failures.js';
import { formatKey, maskRandomIds } from '../requests/steps.js';
import { shorten } from '../requests/shorten.js';
import { learnKeyNames } from '../requests/words.js';
import { Durations } from '../run/durations.js';
import { hasTakenEffect } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';
import { diagnoseDifference, diagnoseFailure } from './diagnosis.js';
import type { Runner } from './runner.js';

const valueBytesMax = 200;

export async function runBaseline(runner: Runner, seed: number, startDate: string): Promise<RunOutcome> {
  const plan: RunPlan = { seed, startDate, nodes: 1, outageMs: new Durations().outageMs, faults: [] };
  // The first run tells the story, because a second one may fail differently.
  const first = await runner.runOnce(plan, { isForStory: true });
  const second = await runner.runOnce(plan);
  if ((first.end.type === 'passed') !== (second.end.type === 'passed')) {
    const [failed, order] = first.end.type === 'passed' ? [second, 'second'] : [first, 'first'];
    throw await diagnoseDifference(
      runner,
      `only the ${order} run without any fault failed, with: ${describeEnd(failed.end)}`,
      failed,
    );
  }
  if (first.end.type !== 'passed') {
    const mayNeedTime = first.end.type === 'failed' && first.settledRequestCount !== undefined;
    const patient = mayNeedTime ? await runner.runOnce(plan, { isPatient: true }) : first;
    if (patient.end.type !== 'passed') throw await diagnoseFailure(runner, first);
    return patient;
  }
  const difference = findDifference(listEffects(first), listEffects(second));
  if (difference !== undefined) throw await diagnoseDifference(runner, difference, second);
  return second;
}

/**
 * What the run has written and noted. It leaves out the order and long random ids, because a library may have stored the
 * real random functions, which does no harm.
 */
function listEffects({ log }: RunOutcome): string[] {
  const names = learnKeyNames(log.requests);
  const writes = log.requests
    .filter(hasTakenEffect)
    .flatMap(({ steps }) => steps.filter(({ key }) => key !== ''))
    .map((step) => {
      const value = step.value && asBuffer(step.value.subarray(0, valueBytesMax)).toString();
      return names.name(step)?.text ?? `${step.verb} ${formatKey(step.key)}${value ? ` = ${value}` : ''}`;
    });
  const notes = log.events.flatMap((event) => (event.type === 'note' ? [`note "${event.text}"`] : []));
  return [...writes, ...notes].filter((text) => text !== '').map(maskRandomIds);
}

function findDifference(first: readonly string[], second: readonly string[]): string | undefined {
  const surplusByEffect = new Map<string, number>();
  for (const effect of first) surplusByEffect.set(effect, (surplusByEffect.get(effect) ?? 0) + 1);
  for (const effect of second) surplusByEffect.set(effect, (surplusByEffect.get(effect) ?? 0) - 1);
  const parts = [
    { order: 'first', effect: first.find((effect) => (surplusByEffect.get(effect) ?? 0) > 0) },
    { order: 'second', effect: second.find((effect) => (surplusByEffect.get(effect) ?? 0) < 0) },
  ].flatMap(({ order, effect }) => (effect === undefined ? [] : [`the ${order} has an extra ${shorten(effect, 120)}`]));
  return parts.length === 0 ? undefined : parts.join(', and ');
}
