// Tells what happened in a run, on one screen. If not everything fits, it keeps the lines that are most closely related
// to the faults and to the error.

import { escapeControls } from '../../../base/escapes.js';
import { strikesAfterResult } from '../plan.js';
import { formatCallSite, type CallSite } from '../requests/call-sites.js';
import type { KeyNames } from '../requests/key-names.js';
import { maskIds } from '../requests/steps.js';
import {
  describeRequest,
  describeResult,
  describeSteps,
  learnKeyNames,
  shorten,
  shortenIds,
} from '../requests/words.js';
import { hasTakenEffect, type RecordedRequest, type RunEvent } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';
import { describeFault } from './fault-words.js';

interface Line {
  readonly event: RunEvent;
  readonly text: string;
  readonly callSite?: CallSite | undefined;
  /** How much this kind of line usually matters. */
  readonly weight: number;
  /** Whether an equal line adds nothing, as for the reads of a polling loop. */
  readonly isIdempotent?: boolean;
}

const linesMax = 24;
const textLengthMax = 150;
const weights = { fault: 1_000, turn: 9, note: 6, failure: 5, write: 4, read: 2, watch: 2, detail: 1 } as const;

/** `errorText` is the error's message, with the values that it compared. */
export function tellStory(outcome: RunOutcome, errorText: string): string[] {
  const names = learnKeyNames(outcome.log.requests);
  const lines = dropRepetitions(outcome.log.events.flatMap((event) => toLine(event, outcome, names) ?? []));
  const shown = chooseLines(lines, errorText);
  const nameWidth = Math.max(...shown.map(({ event }) => event.hostName.length));
  const texts = shown.map(({ event, text, callSite }) => {
    const time = `${(event.atMs / 1_000).toFixed(3).padStart(8)} s`;
    const source = callSite === undefined ? '' : `  (${formatCallSite(callSite)})`;
    const body = shorten(shortenIds(escapeControls(text)), textLengthMax);
    return `${event.type === 'fault' ? '!' : ' '}${time}  ${event.hostName.padEnd(nameWidth)}  ${body}${source}`;
  });
  const hiddenCount = lines.length - shown.length;
  return hiddenCount === 0 ? texts : [...texts, `  (${hiddenCount} less related lines are left out)`];
}

function toLine(event: RunEvent, { plan }: RunOutcome, names: KeyNames): Line | undefined {
  switch (event.type) {
    case 'fault': {
      const { recorded, fault } = event;
      if (recorded === undefined) return { event, text: describeFault(fault, plan), weight: weights.fault };
      const request = describeRequest(recorded, names) || 'a write of the kit';
      const result = strikesAfterResult(fault) ? ` → ${describeResult(recorded)}` : '';
      return {
        event,
        text: `${describeFault(fault, plan)}: ${request}${result}`,
        callSite: recorded.callSite,
        weight: weights.fault,
      };
    }
    case 'result': {
      const { fault } = event.recorded;
      if (fault !== undefined && strikesAfterResult(fault)) return undefined;
      const line = toResultLine(event, event.recorded, names);
      return line !== undefined && fault !== undefined ? { ...line, weight: weights.fault, isIdempotent: false } : line;
    }
    case 'watch': {
      if (event.isResync)
        return { event, text: 'its watch gets a "resync" batch', weight: weights.turn, isIdempotent: true };
      const ownSteps = event.steps.filter((step) => names.name(step) === undefined);
      const text = `its watch gets: ${describeSteps(ownSteps, names)}`;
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

function toResultLine(event: RunEvent, recorded: RecordedRequest, names: KeyNames): Line | undefined {
  const { role, result, callSite, steps } = recorded;
  const text = describeRequest(recorded, names);
  if (role === 'call') return { event, text: `${text} → ${describeResult(recorded)}`, callSite, weight: weights.note };
  const isKitRead = role === 'read' && callSite?.isThroughKit !== false && steps.some((step) => names.name(step));
  const [first] = steps;
  const isLocksLease = first?.verb === 'take a lease' && names.name(first) !== undefined && !(result instanceof Error);
  const isKitsLease = first?.key === '' && callSite?.isThroughKit !== false;
  if (result === undefined || text === '' || isKitRead || isLocksLease || isKitsLease) return undefined;
  const isEffective = hasTakenEffect(recorded);
  const usualWeight = isEffective && first?.key !== '' ? weights.write : weights.read;
  const weight = result instanceof Error ? weights.failure : usualWeight;
  return { event, text: `${text} → ${describeResult(recorded)}`, callSite, weight, isIdempotent: !isEffective };
}

/** Drops a line that repeats one of the last few of its host. */
function dropRepetitions(lines: readonly Line[]): Line[] {
  const recentTextsByHost = new Map<string, string[]>();
  return lines.filter(({ event, text, isIdempotent }) => {
    const recent = recentTextsByHost.get(event.hostName) ?? [];
    if (isIdempotent === true && recent.includes(text)) return false;
    recentTextsByHost.set(event.hostName, isIdempotent === true ? [...recent.slice(-3), text] : []);
    return true;
  });
}

function toWords(text: string): Set<string> {
  const words = text.match(/[\w/-]{2,}/g) ?? [];
  return new Set(words.flatMap((word) => [word, ...word.split('/')]).filter((word) => word.length >= 2));
}

function chooseLines(lines: readonly Line[], errorText: string): Line[] {
  const wordsByLine = lines.map(({ text }) => toWords(text));
  const lineCountByWord = new Map<string, number>();
  for (const words of wordsByLine)
    for (const word of words) lineCountByWord.set(word, (lineCountByWord.get(word) ?? 0) + 1);
  // A rare word, such as the id of one order, says more than a common one.
  const relatedness = (words: ReadonlySet<string>, clues: ReadonlySet<string>): number => {
    const shared = [...words].filter((word) => clues.has(word));
    const rarities = shared.map((word) => 1 - (lineCountByWord.get(word) ?? 0) / lines.length);
    return Math.max(0, ...rarities) ** 2;
  };
  const faults = lines.filter(({ event }) => event.type === 'fault');
  const faultClues = toWords(faults.map(({ text }) => text.replace(/^[^:]*: \w+/, '')).join(' '));
  const errorClues = toWords(errorText);
  const countByShape = new Map<string, number>();
  const scored = lines.map((line, index) => {
    const words = wordsByLine[index] ?? new Set();
    const related = 5 * relatedness(words, faultClues) + 6 * relatedness(words, errorClues);
    const shape = related > 3 ? shortenIds(line.text).replace(/\d{4,}/g, '') : maskIds(line.text);
    const repeats = countByShape.get(shape) ?? 0;
    countByShape.set(shape, repeats + 1);
    const score = line.weight + related + closeness(line, index, faults, lines) - 2 * Math.max(0, repeats - 1);
    return { line, index, score };
  });
  return scored
    .sort((a, b) => b.score - a.score || a.index - b.index)
    .slice(0, linesMax)
    .sort((a, b) => a.index - b.index)
    .map(({ line }) => line);
}

/** Favours what the faulted instance did around its fault, and whatever followed the fault. */
function closeness({ event }: Line, index: number, faults: readonly Line[], lines: readonly Line[]): number {
  const scores = faults.map((fault) => {
    const distance = index - lines.indexOf(fault);
    const isSameHost = event.hostName === fault.event.hostName;
    if (distance < 0) return isSameHost && fault.event.atMs - event.atMs < 90 ? 5 : 0;
    return (isSameHost ? 3 : 1) + 2 / (1 + distance / 10);
  });
  return Math.max(0, ...scores);
}
