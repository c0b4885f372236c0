// Tells what happened in a run, as one line for each event.

import type { ByteString } from '../../../base/bytes.js';
import { escapeControls } from '../../../base/escapes.js';
import { strikesAfterResult } from '../plan.js';
import { formatCallSite, type CallSite } from '../requests/call-sites.js';
import { shorten, shortenIds } from '../requests/shorten.js';
import type { Step } from '../requests/steps.js';
import { RequestWords } from '../requests/words.js';
import { hasTakenEffect, type RecordedRequest, type RunEvent } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';
import { describeFault } from './fault-words.js';
import { chooseLines, type RankedLine } from './relevance.js';

interface Line extends RankedLine {
  readonly callSite?: CallSite | undefined;
  /** Whether an equal line adds nothing, as for the reads of a polling loop. */
  readonly isIdempotent?: boolean;
}

const textLengthMax = 150;
const weights = {
  fault: 1_000,
  deadLetter: 24,
  turn: 9,
  note: 8,
  failure: 6,
  write: 6,
  read: 4,
  watch: 2,
  kit: 2,
  detail: 1,
} as const;

/** `errorText` is the error's message, with the values that it compared. Without `isFull`, the story fits on one screen. */
export function tellStory(outcome: RunOutcome, errorText: string, isFull: boolean): string[] {
  const words = new RequestWords(outcome.log, isFull);
  const allLines = outcome.log.events.flatMap((event) => toLine(event, outcome, words) ?? []);
  const lines = isFull ? allLines : dropRepetitions(allLines);
  const shown = isFull ? lines : chooseLines(lines, errorText);
  const nameWidth = Math.max(...new Set(shown.map(({ event }) => event.hostName.length)));
  const texts = shown.map(({ event, text, callSite }) => {
    const time = `${(event.atMs / 1_000).toFixed(3).padStart(8)} s`;
    const source = callSite === undefined ? '' : `  (${formatCallSite(callSite)})`;
    // The parts of a request have been shortened already, each where it matters least.
    const body = shorten(shortenIds(escapeControls(text)), 'text' in event && !isFull ? textLengthMax : Infinity);
    return `${event.type === 'fault' ? '!' : ' '}${time}  ${event.hostName.padEnd(nameWidth)}  ${body}${source}`;
  });
  const hiddenCount = lines.length - shown.length;
  if (hiddenCount === 0) return texts;
  return [...texts, `  (${hiddenCount} less related lines are left out; the option fullStory: true shows them)`];
}

function toLine(event: RunEvent, { plan }: RunOutcome, words: RequestWords): Line | undefined {
  switch (event.type) {
    case 'fault': {
      const { recorded, fault } = event;
      if (recorded === undefined) return { event, text: describeFault(fault, plan), weight: weights.fault };
      const request = words.describeRequest(recorded) || 'a write of the kit';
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
      const line = toResultLine(event, event.recorded, words);
      return line !== undefined && fault !== undefined ? { ...line, weight: weights.fault, isIdempotent: false } : line;
    }
    case 'watch': {
      if (event.isResync)
        return { event, text: 'its watch gets a "resync" batch', weight: weights.turn, isIdempotent: true };
      const ownSteps = words.listOwnSteps(event.steps);
      const text = `its watch gets: ${words.describeSteps(ownSteps)}`;
      return ownSteps.length === 0 ? undefined : { event, text, weight: weights.watch };
    }
    case 'note':
    case 'turn':
    case 'detail':
      return {
        event,
        text: event.text,
        callSite: event.callSite,
        weight: weights[event.type],
        isIdempotent: event.type === 'turn',
      };
  }
}

function listOwnKeys(steps: readonly Step[], words: RequestWords): ByteString[] {
  return words.listOwnSteps(steps).map(({ key }) => key);
}

function toResultLine(event: RunEvent, recorded: RecordedRequest, words: RequestWords): Line | undefined {
  const { role, result, callSite, steps } = recorded;
  const { names } = words;
  const request = words.describeRequest(recorded);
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
  const weight = result instanceof Error ? weights.failure : keys.length > 0 ? ownWeight : kitWeight;
  return { event, text, callSite, weight, keys, isWrite: role === 'write', isIdempotent: !isEffective };
}

/** Drops a line that repeats one of the last few of its host. Equal reads of two source lines may be the two sides of a race. */
function dropRepetitions(lines: readonly Line[]): Line[] {
  const recentTextsByHost = new Map<string, string[]>();
  return lines.filter(({ event, text: body, callSite, isIdempotent }) => {
    const text = `${body} ${callSite?.lines.join() ?? ''}`;
    const recent = recentTextsByHost.get(event.hostName) ?? [];
    if (isIdempotent === true && recent.includes(text)) return false;
    recentTextsByHost.set(event.hostName, isIdempotent === true ? [...recent.slice(-3), text] : []);
    return true;
  });
}
