// Chooses the trials that share a run. Most faults show no bug, so one run can clear many, as long as none hides another.

import { isBriefDelay, needsFollowers, outageMsMax, type FaultForm } from '../plan.js';
import type { Footprint } from './footprints.js';
import { productiveRankMax, type Trial } from './trials.js';

export type Pool = readonly [Trial, ...Trial[]];
type PlacedTrial = Trial & { readonly footprint: Footprint };

export const poolSizeMax = 12;
/** Each fault may cost a task one of its five attempts. */
const faultsPerWorkMax = 4;
/** After this many misses a trial must be the first of its pool, and after one more it runs alone. */
export const missesMax = 2;
/** How many of the best trials are ordered by their conflicts. */
const comparedMax = 150;

/** `trials` are sorted by rank. The pool is of the family of the first. */
export function fillPool(trials: Pool, sizeMax: number): Pool {
  const [best] = trials;
  if (!isPoolable(best) || sizeMax === 1) return [best];
  const family = familyOf(best);
  const candidates = trials.filter(isPoolable).filter((trial) => familyOf(trial) === family);
  const [first = best, ...others] = best.rank <= productiveRankMax ? candidates : orderByConflicts(candidates);
  const pool: [PlacedTrial, ...PlacedTrial[]] = [first];
  for (const trial of others) {
    if (pool.length >= sizeMax) break;
    const inSameWork = pool.filter(({ footprint }) => footprint.work === trial.footprint.work);
    if (inSameWork.length < faultsPerWorkMax && pool.every((other) => fitTogether(trial, other))) pool.push(trial);
  }
  return pool;
}

/**
 * Puts first the trials that conflict with the most others, as in Welsh and Powell's graph colouring. They would otherwise
 * be left until the end, and then need a run each.
 */
function orderByConflicts(trials: readonly PlacedTrial[]): PlacedTrial[] {
  const compared = trials.slice(0, comparedMax);
  const byConflicts = compared
    .map((trial) => ({ trial, conflictCount: compared.filter((other) => !fitTogether(trial, other)).length }))
    .sort((a, b) => b.conflictCount - a.conflictCount)
    .map(({ trial }) => trial);
  return [...byConflicts, ...trials.slice(comparedMax)];
}

function isPoolable(trial: Trial): trial is PlacedTrial {
  return trial.footprint !== undefined && trial.missCount <= missesMax;
}

/** Only trials of one family share a run. For example, only one follower can lag. */
function familyOf({ plan, chain }: Trial): string {
  const nodeFaults = chain
    .map(({ form }) => form)
    .filter(needsFollowers)
    .map(({ kind, variant }) => `${kind} ${variant}`);
  return `${plan.stickyCaller} ${plan.outageMs === outageMsMax} ${nodeFaults.join()}`;
}

function fitTogether(a: PlacedTrial, b: PlacedTrial): boolean {
  const [early, late] = a.footprint.position < b.footprint.position ? [a, b] : [b, a];
  const [earlyForm, lateForm] = [early.footprint.form, late.footprint.form];
  if (late.footprint.position <= early.footprint.lastPosition || late.missCount === missesMax) return false;
  if (late.footprint.rivalWorks.includes(early.footprint.work)) return false;
  if (early.footprint.rivalWorks.includes(late.footprint.work)) return false;
  // A restart cures what an earlier fault has broken in memory.
  if (restarts(lateForm) && !restarts(earlyForm) && !isBriefDelay(earlyForm)) return false;
  // A race needs healthy instances.
  if (isBriefDelay(lateForm) && !early.chain.every(({ form }) => isBriefDelay(form))) return false;
  if (earlyForm.kind === 'lag') return early.kind !== late.kind;
  if (early.footprint.work !== late.footprint.work || !early.footprint.isInCall) return true;
  return early.chain.length === 1 && admitsAnother(early.footprint);
}

function restarts({ kind, variant }: FaultForm): boolean {
  return kind.startsWith('crash') || kind === 'deploy' || (kind === 'compaction' && variant === undefined);
}

/** Whether the call can take a further fault. Most need a new attempt, which must not have to overtake the first. */
function admitsAnother({ form, hasOwnKey }: Footprint): boolean {
  const { kind, variant } = form;
  if (kind === 'deploy' || isBriefDelay(form)) return false;
  if (needsFollowers(form) || !hasOwnKey) return true;
  return restarts(form) || variant === 'brief' || kind === 'partnerNoResponse' || kind === 'partnerError';
}
