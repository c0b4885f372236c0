// Tells what happened in a run, as one line for each event.

import type { ByteString } from '../../../base/bytes.js';
import { escapeControls } from '../../../base/escapes.js';
import { strikesAfterResult, type RunPlan } from '../plan.js';
import { formatCallSite, type CallSite } from '../requests/call-sites.js';
import { ReplacedValues, type ValuesByKey } from '../requests/replaced-values.js';
import { shorten, shortenAmong, shortenIds } from '../requests/shorten.js';
import type { Step } from '../requests/steps.js';
import { RequestWords } from '../requests/words.js';
import { hasTakenEffect, type RecordedRequest, type RunEvent } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';
import { describeFault } from './fault-words.js';
import { findKitRemovals } from './kit-removals.js';
import { chooseLines, type RankedLine } from './relevance.js';

interface Line extends RankedLine {
  readonly callSite?: CallSite | undefined;
  /** Whether an equal line adds nothing, as for the reads of a polling loop. */
  readonly isIdempotent?: boolean;
}

interface Teller {
  readonly plan: RunPlan;
  readonly words: RequestWords;
  readonly replaced: ReplacedValues;
  readonly kitRemovals: ReadonlySet<RecordedRequest>;
}

const textLengthMax = 150;
const weights = {
  fault: 1_000,
  kitRemoval: 30,
  deadLetter: 24,
  turn: 9,
  retry: 9,
  note: 8,
  failure: 6,
  write: 6,
  read: 4,
  watch: 2,
  kit: 2,
  call: 1,
  response: 1,
  detail: 1,
} as const;

/** `errorText` is the error's message, with the values that it compared. Without `isFull`, the story fits on one screen. */
export function tellStory(outcome: RunOutcome, errorText: string, isFull: boolean): string[] {
  const { log, plan } = outcome;
  const words = new RequestWords(log, isFull);
  const kitRemovals = findKitRemovals(log.requests, words.names, errorText);
  const teller = { plan, words, replaced: new ReplacedValues(log.events), kitRemovals };
  const allLines = log.events.flatMap((event) => toLine(event, teller) ?? []);
  const lines = isFull ? allLines : dropRepetitions(allLines);
  const shown = isFull ? lines : chooseLines(lines, errorText);
  const hasSeveralCalls = log.events.some(({ attempt }) => (attempt?.call.number ?? 0) > 1);
  const times = align(
    shown.map(({ event }) => (event.atMs / 1_000).toFixed(3).padStart(8)),
    'padStart',
  );
  const shownEvents = shown.map(({ event }) => event);
  const calls = align(labelCalls(shownEvents, hasSeveralCalls), 'padEnd');
  const names = align(
    shown.map(({ event }) => event.hostName),
    'padEnd',
  );
  const freeTexts = shown.map(({ event, text }) => ('text' in event ? shortenIds(escapeControls(text)) : ''));
  const texts = shown.map(({ event, text, callSite }, at) => {
    const source = callSite === undefined ? '' : `  (${formatCallSite(callSite)})`;
    // The parts of a request have been shortened already, each where it matters least.
    const body = shortenAmong(
      shortenIds(escapeControls(text)),
      freeTexts,
      'text' in event && !isFull ? textLengthMax : Infinity,
    );
    return `${event.type === 'fault' ? '!' : ' '}${times[at]} s  ${calls[at]}${names[at]}  ${body}${source}`;
  });
  const hiddenCount = lines.length - shown.length;
  if (hiddenCount === 0) return texts;
  return [...texts, `  (${hiddenCount} less related lines are left out; the option fullStory: true shows them)`];
}

function align(texts: readonly string[], pad: 'padStart' | 'padEnd'): string[] {
  const width = Math.max(...new Set(texts.map(({ length }) => length)));
  return texts.map((text) => text[pad](width));
}

function toLine(event: RunEvent, { plan, words, replaced, kitRemovals }: Teller): Line | undefined {
  switch (event.type) {
    case 'fault': {
      const { recorded, fault } = event;
      if (recorded === undefined) return { event, text: describeFault(fault, plan), weight: weights.fault };
      const request =
        words.describeRequest(recorded, replaced.find(recorded, event.atMs, strikesAfterResult(fault))) ||
        'a write of the kit';
      const result = strikesAfterResult(fault) ? ` → ${words.describeResult(recorded)}` : '';
      return {
        event,
        text: `${describeFault(fault, plan)}: ${request}${result}`,
        callSite: recorded.callSite,
        weight: weights.fault,
        keys: listOwnKeys(recorded.steps, words),
      };
    }
    case 'result': {
      const { fault } = event.recorded;
      if (fault !== undefined && strikesAfterResult(fault)) return undefined;
      const line = toResultLine(event, event.recorded, words, replaced.find(event.recorded, event.atMs, true));
      if (line === undefined) return undefined;
      if (fault !== undefined) return { ...line, weight: weights.fault, isIdempotent: false };
      return kitRemovals.has(event.recorded) ? { ...line, weight: weights.kitRemoval } : line;
    }
    case 'partnerFailure': {
      const { recorded } = event;
      const request =
        recorded.fault === undefined ? words.describeRequest(recorded) : recorded.steps[0]?.verb.replace('call ', '');
      const failure = shorten(recorded.partnerFailure ?? '', textLengthMax);
      const text = recorded.fault === undefined ? `${request} → ${failure}` : `gets from ${request}: ${failure}`;
      return { event, text, callSite: recorded.callSite, weight: weights.turn };
    }
    case 'watch': {
      if (event.isResync)
        return { event, text: 'its watch gets a "resync" batch', weight: weights.turn, isIdempotent: true };
      const ownSteps = words.listOwnSteps(event.steps);
      const text = `its watch gets: ${words.describeSteps(ownSteps)}`;
      return ownSteps.length === 0 ? undefined : { event, text, weight: weights.watch };
    }
    case 'note':
    case 'call':
    case 'retry':
    case 'response':
    case 'turn':
    case 'detail':
      return {
        event,
        text: event.text,
        callSite: event.callSite,
        weight: weights[event.type],
        isIdempotent: event.type === 'turn' || event.type === 'retry',
      };
  }
}

function listOwnKeys(steps: readonly Step[], words: RequestWords): ByteString[] {
  return words.listOwnSteps(steps).map(({ key }) => key);
}

function toResultLine(
  event: RunEvent,
  recorded: RecordedRequest,
  words: RequestWords,
  replaced: ValuesByKey,
): Line | undefined {
  const { role, result, callSite, steps } = recorded;
  const { names } = words;
  const request = words.describeRequest(recorded, replaced);
  const isKitRead = role === 'read' && callSite?.isThroughKit !== false && steps.some((step) => names.name(step));
  const [first] = steps;
  const isLocksLease = first?.verb === 'take a lease' && names.name(first) !== undefined && !(result instanceof Error);
  const isKitsLease = role !== 'call' && first?.key === '' && callSite?.isThroughKit !== false;
  if (request === '' || isKitRead || isLocksLease || isKitsLease) return undefined;
  const text = `${request} → ${words.describeResult(recorded)}`;
  if (role === 'call') return { event, text, callSite, weight: weights.note };
  const keys = listOwnKeys(steps, words);
  const isEffective = hasTakenEffect(recorded);
  const ownWeight = isEffective ? weights.write : weights.read;
  // A task that was given up is the only trace of a handler that kept failing.
  const kitWeight = isEffective && steps.some((step) => names.isDeadLetter(step)) ? weights.deadLetter : weights.kit;
  const isRequestedChange = isEffective && callSite !== undefined && steps.some((step) => names.findSubject(step));
  const plainWeight = keys.length > 0 ? ownWeight : Math.max(kitWeight, isRequestedChange ? weights.write : 0);
  const weight = result instanceof Error ? weights.failure : plainWeight;
  return { event, text, callSite, weight, keys, isWrite: role === 'write', isIdempotent: !isEffective };
}

/** Drops a line that repeats one of the last few of its host. Equal reads of two source lines may be the two sides of a race. */
function dropRepetitions(lines: readonly Line[]): Line[] {
  const recentTextsByHost = new Map<string, string[]>();
  return lines.filter(({ event, text: body, callSite, isIdempotent }) => {
    const text = `${event.attempt?.call.number} ${body} ${callSite?.lines.join() ?? ''}`;
    const recent = recentTextsByHost.get(event.hostName) ?? [];
    if (isIdempotent === true && recent.includes(text)) return false;
    recentTextsByHost.set(event.hostName, isIdempotent === true ? [...recent.slice(-3), text] : []);
    return true;
  });
}

/** Attempts are numbered only where an instance has run several of one call, because its name does not tell those apart. */
function labelCalls(events: readonly RunEvent[], hasSeveralCalls: boolean): string[] {
  const keyOf = ({ attempt, hostName }: RunEvent): string => `${attempt?.call.id} ${hostName}`;
  const served = events.filter(({ type }) => type !== 'call' && type !== 'retry');
  const lastAttempts = new Map(served.map((event) => [keyOf(event), event.attempt]));
  const repeatedKeys = new Set(served.filter((event) => event.attempt !== lastAttempts.get(keyOf(event))).map(keyOf));
  return events.map((event) => {
    if (event.attempt === undefined) return '';
    const { call, index } = event.attempt;
    if (repeatedKeys.has(keyOf(event))) return `call ${call.number}, try ${index + 1}  `;
    return hasSeveralCalls ? `call ${call.number}  ` : '';
  });
}
