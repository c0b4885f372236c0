// Keeps track of what a search has tried, and says what it has not.

import { countOf } from '../../../base/plural.js';
import { faultKinds, isPool, optionalKinds, outageMsMax } from '../plan.js';
import { isAction } from '../requests/steps.js';
import type { RunOutcome } from '../run/run.js';
import type { ExploreResult, FaultKind } from '../types.js';
import type { Agenda } from './agenda.js';
import { kindsMax, type RequestKind } from './targets.js';
import type { Trial } from './trials.js';

const examplesMax = 3;
/** Sleeps of this length cost about as much as the rest of a run. */
const costlySleepMs = 600_000;

export class Coverage {
  /** The baseline counts as one run. */
  runCount = 1;
  combinationCount = 0;
  private hasPooled = false;
  private readonly firedFaultsByKind = new Map<RequestKind, Set<FaultKind>>();
  private readonly droppedById = new Map<Trial | string, Trial>();
  /** A situation may be planned again, so a trial that is dropped may equal one that fires earlier or later. */
  private readonly firedIds = new Set<string>();
  private readonly outageMs: number;
  private excessiveTtlMs: number | undefined;
  private hasExcessiveWindow: boolean;
  private uncaughtError: string | undefined;
  private readonly isLogTruncated: boolean;
  private readonly sleptMs: number;
  private readonly hasSettled: boolean;
  /** The services' writes after the last `settle`, at which no fault is aimed. */
  private readonly lateWriteCount: number;
  private readonly hasPartnerCalls: boolean;
  private readonly servicesWithoutShutdown: readonly string[];

  constructor({ durations, log, settledRequestCount, services, sleptMs }: RunOutcome) {
    this.sleptMs = sleptMs;
    this.hasPartnerCalls = log.requests.some(({ role }) => role === 'call');
    this.servicesWithoutShutdown = services
      .map(({ name }) => name)
      .filter((name) => !log.requests.some(({ service, handlesSigterm }) => service === name && handlesSigterm));
    this.outageMs = durations.outageMs;
    this.excessiveTtlMs = durations.excessiveTtlMs;
    this.hasExcessiveWindow = durations.hasExcessiveWindow;
    this.isLogTruncated = log.isTruncated;
    this.hasSettled = settledRequestCount !== undefined;
    this.lateWriteCount = log.requests
      .slice(settledRequestCount ?? Infinity)
      .filter(({ role, service }) => isAction(role) && service !== undefined).length;
  }

  addFired(trials: readonly Trial[]): void {
    for (const trial of trials) {
      const { kind, faultKind } = trial;
      this.firedFaultsByKind.set(kind, (this.firedFaultsByKind.get(kind) ?? new Set<FaultKind>()).add(faultKind));
      const id = idOf(trial);
      if (typeof id === 'string') this.firedIds.add(id);
      this.droppedById.delete(id);
    }
  }

  addDropped(trials: readonly Trial[]): void {
    for (const trial of trials) {
      const id = idOf(trial);
      if (typeof id !== 'string' || !this.firedIds.has(id)) this.droppedById.set(id, trial);
    }
  }

  addRun({ plan, durations, uncaughtError }: RunOutcome): void {
    this.hasPooled ||= isPool(plan);
    this.excessiveTtlMs ??= durations.excessiveTtlMs;
    this.hasExcessiveWindow ||= durations.hasExcessiveWindow;
    this.uncaughtError ??= uncaughtError;
  }

  toResult(agenda: Agenda, excludedKinds: readonly FaultKind[]): ExploreResult {
    const tried = [...this.firedFaultsByKind].map(([{ label, isRecovery }, fired]) => {
      return { request: label, faults: faultKinds.filter((kind) => fired.has(kind)), isRecovery };
    });
    const untried = this.listUntried(agenda, excludedKinds);
    const firedKinds = faultKinds.filter((kind) => tried.some(({ faults }) => faults.includes(kind)));
    const recoveryCount = tried.filter(({ isRecovery }) => isRecovery).length;
    const lines = [
      `explore: ${countOf(this.runCount, 'run')} passed, ${this.combinationCount} of them with several faults.`,
      `  Tried: ${firedKinds.join(', ') || 'no fault'} at ${countOf(tried.length, 'kind')} of request` +
        `${recoveryCount > 0 ? `, ${recoveryCount} of them only during recovery` : ''}. Outages lasted ${this.outageMs / 1_000} s.`,
      ...untried.map((text) => `  Not tried: ${text}`),
      ...(this.uncaughtError === undefined
        ? []
        : [`  An unhandled error made an instance restart: ${this.uncaughtError}`]),
      ...(this.sleptMs < costlySleepMs
        ? []
        : [
            `  Each run slept for ${Math.round(this.sleptMs / 60_000)} minutes. world.skip(ms) passes that time much faster.`,
          ]),
    ];
    const { runCount: runs, combinationCount: combinations, outageMs } = this;
    return { runs, combinations, outageMs, tried, untried, summary: lines.join('\n') };
  }

  private listUntried(agenda: Agenda, excludedKinds: readonly FaultKind[]): string[] {
    const unrun = agenda.listRequired().map(describeTrial);
    const unfired = [...this.droppedById.values()].map(describeTrial);
    const { excessiveTtlMs, servicesWithoutShutdown } = this;
    const namedKinds = excludedKinds.filter((kind) => !optionalKinds.includes(kind));
    const sentences = [
      namedKinds.length > 0 && `${namedKinds.join(', ')}, which the option exclude names.`,
      unrun.length > 0 && `${countOf(unrun.length, 'planned fault')} beyond the option runs: ${listExamples(unrun)}.`,
      unfired.length > 0 &&
        `${countOf(unfired.length, 'fault')} whose request did not recur: ${listExamples(unfired)}.`,
      agenda.skippedOccurrenceCount > 0 &&
        `every fault at ${countOf(agenda.skippedOccurrenceCount, 'further occurrence')} of those writes.`,
      agenda.hasReducedForms &&
        'some kinds of fault at the writes of locks and of the kit. The option thorough: true adds them.',
      agenda.isFull && 'some faults during recovery, and some pairs, because the scenario has too many.',
      agenda.samples.count > 0
        ? 'most pairs of faults. A higher value of runs tries more.'
        : 'other combinations of faults.',
      this.hasPooled && 'each fault in a run of its own. The option thorough: true does that.',
      !this.hasSettled &&
        'what an instance does after an outage, because the scenario does not wait for that. Call world.settle() before the assertions.',
      this.lateWriteCount > 0 &&
        `any fault at ${countOf(this.lateWriteCount, 'write')} after the last world.settle(). To include such writes, call it again after them.`,
      excessiveTtlMs !== undefined &&
        `outages over ${outageMsMax / 1_000} s, although a TTL of ${Math.round(excessiveTtlMs / 1_000)} s is in use.`,
      this.hasExcessiveWindow && `outages over ${outageMsMax / 1_000} s, although a rate limiter has a longer window.`,
      agenda.catalog.isFull && `the kinds of request after the first ${kindsMax}.`,
      this.isLogTruncated && 'the requests at the end of the scenario, which makes too many; shorten it.',
      servicesWithoutShutdown.length > 0 &&
        !excludedKinds.includes('deploy') &&
        `a graceful shutdown of ${listExamples(servicesWithoutShutdown)}, because no listener for SIGTERM was found at a request.`,
      !this.hasPartnerCalls && 'failures of other systems. Wrap their fakes with world.partner.',
      excludedKinds.includes('clockSkew') && "unequal clocks. The option include: ['clockSkew'] tries them.",
    ];
    return sentences.filter((sentence) => sentence !== false);
  }
}

function idOf(trial: Trial): Trial | string {
  const { situation, faultKind, chain } = trial;
  return situation === undefined ? trial : `${situation} ${faultKind} ${chain.at(-1)?.form.variant}`;
}

function describeTrial({ kind, faultKind, chain }: Trial): string {
  return `${faultKind} at "${kind.label}"${chain.length > 1 ? ' during recovery' : ''}`;
}

function listExamples(texts: readonly string[]): string {
  const distinct = [...new Set(texts)];
  return distinct.slice(0, examplesMax).join(', ') + (distinct.length > examplesMax ? ' and others' : '');
}
