// Helpers that the sample services share: bug switches, calls to fake partners, and retries.

import { setTimeout as sleep } from 'node:timers/promises';
import { KvorumError } from '../../../src/client/index.js';
import type { Bug, World } from './world.js';

const partnerLatencyMs = 20;
const retryDelayMs = 200;
const attemptsMax = 20;
const callerErrorCodes = new Set(['CLOSED', 'TIMEOUT', 'UNAVAILABLE']);

/** Rejects an unknown id, because a typo would otherwise run the correct service. */
export function selectBug<Id extends string>(bugs: readonly (Bug & { id: Id })[], id?: string): Id | undefined {
  if (id === undefined) return undefined;
  const bug = bugs.find((candidate) => candidate.id === id);
  if (bug === undefined) throw new Error(`unknown bug ${id}: use one of ${bugs.map((known) => known.id).join(', ')}`);
  return bug.id;
}

/** Applies an effect in a fake partner, with a delay for the request and another for the response. */
export async function callPartner<Result>(world: World, text: string, effect: () => Result): Promise<Result> {
  await sleep(partnerLatencyMs);
  world.note(text);
  const result = effect();
  await sleep(partnerLatencyMs);
  return result;
}

/** Retries an idempotent request after errors that the load balancer does not retry, such as a lost lock. */
export async function withRetries<Result>(request: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (!KvorumError.is(error) || callerErrorCodes.has(error.code) || attempt === attemptsMax) throw error;
      await sleep(retryDelayMs);
    }
  }
}

/** Retries background work until it succeeds or the client is closed. */
export async function supervise(work: () => Promise<unknown>): Promise<void> {
  for (;;) {
    try {
      await work();
      return;
    } catch (error) {
      if (KvorumError.is(error, 'CLOSED')) return;
      await sleep(retryDelayMs);
    }
  }
}
