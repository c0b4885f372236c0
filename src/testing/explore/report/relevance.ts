// Chooses the lines of a story that fit on one screen: first the faults and the course of the calls that they hit, then the
// reads and writes of the keys that the failure involves, and last the bookkeeping of the kit.

import type { ByteString } from '../../../base/bytes.js';
import { scenarioName } from '../globals/host.js';
import { shortenIds } from '../requests/shorten.js';
import { formatKey, maskIds } from '../requests/steps.js';
import type { RunEvent } from '../run/events.js';

export interface RankedLine {
  readonly event: RunEvent;
  readonly text: string;
  /** How much this kind of line usually matters. */
  readonly weight: number;
  /** The user's own keys that it reads or writes. */
  readonly keys?: readonly ByteString[];
  readonly isWrite?: boolean;
}

const linesMax = 24;
const essentialWeight = 100;
/** How many lines of each essential sort are kept at each end of a long series. */
const essentialsPerEndMax = 2;
/** Clues that point to more keys than this count for less. */
const keysPerClueMax = 4;
/** The requests that an instance has made this shortly before a write probably gave it its data. */
const sourceMsMax = 90;
const nearMs = 1_000;
const sourceLinesMax = 20;
const commonWords = new Set(
  (
    'a an and are as at be before after but by call calls do does each equal every expected for from get gets has have in is it its ' +
    'must no not of ok on once or put should strictly deeply that the this to undefined values was were with'
  ).split(' '),
);

function toWords(text: string): Set<string> {
  const words = (text.match(/[\w/-]{2,}/g) ?? []).flatMap((word) => [word, ...word.split('/')]);
  return new Set(words.filter((word) => word.length >= 2 && !commonWords.has(word.toLowerCase())));
}

/** `errorText` is the error's message, with the values that it compared. */
export function chooseLines<Line extends RankedLine>(lines: readonly Line[], errorText: string): Line[] {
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
  const involvementByKey = findInvolvedKeys(lines, faults, errorClues);
  const essentials = findEssentials(lines, faults);
  const countByShape = new Map<string, number>();
  const scored = lines.map((line, index) => {
    const words = wordsByLine[index] ?? new Set();
    const involvement = Math.max(0, ...(line.keys ?? []).map((key) => involvementByKey.get(key) ?? 0));
    const related = 5 * relatedness(words, faultClues) + 6 * relatedness(words, errorClues);
    const shape = related > 3 ? shortenIds(line.text).replace(/\d{4,}/g, '') : maskIds(line.text);
    const repeats = countByShape.get(shape) ?? 0;
    countByShape.set(shape, repeats + 1);
    const context = 10 * involvement + related + closeness(line, index, faults, lines);
    return {
      line,
      index,
      score: line.weight + (essentials.has(line) ? essentialWeight : 0) + context - 2 * Math.max(0, repeats - 1),
    };
  });
  return scored
    .sort((a, b) => b.score - a.score || a.index - b.index)
    .slice(0, linesMax)
    .sort((a, b) => a.index - b.index)
    .map(({ line }) => line);
}

/**
 * The lines without which a fault cannot be understood: how its call began, was retried and ended, and the calls to partners
 * around it. Those have no keys that could show their relevance.
 */
function findEssentials(lines: readonly RankedLine[], faults: readonly RankedLine[]): Set<RankedLine> {
  const methodOf = ({ event }: RankedLine): string | undefined =>
    'recorded' in event && event.recorded?.role === 'call' ? event.recorded.steps[0]?.verb : undefined;
  const series = faults.flatMap((fault) => {
    const { attempt, hostName, atMs } = fault.event;
    const isNear = ({ event }: RankedLine): boolean =>
      attempt === undefined
        ? event.attempt === undefined && event.hostName === hostName && Math.abs(event.atMs - atMs) < nearMs
        : [attempt.call.id, `${attempt.call.id}/again`].includes(event.attempt?.call.id ?? '');
    const near = lines.filter(isNear);
    const course = near.filter(({ event }) => ['call', 'retry', 'response', 'note'].includes(event.type));
    // Background work is taken over by another instance, so any later call of the same method may be its retry.
    const methods = new Set(near.map(methodOf));
    const later = attempt === undefined ? lines.slice(lines.indexOf(fault)) : [];
    const partnerCalls = [...new Set([...near, ...later])].filter(
      (line) => methodOf(line) !== undefined && methods.has(methodOf(line)),
    );
    return [
      ...Map.groupBy(course, ({ event }) => event.type).values(),
      ...Map.groupBy(partnerCalls, methodOf).values(),
    ];
  });
  // The assertion usually checks what was read last.
  series.push(lines.filter(({ event }) => event.type === 'result' && event.hostName === scenarioName).slice(-1));
  return new Set(
    series.flatMap((some) => [...some.slice(0, essentialsPerEndMax), ...some.slice(-essentialsPerEndMax)]),
  );
}

/**
 * Rates keys from 0 to 1. The failure involves those of the faults, those that the error names and those that were read
 * last, and then those from which an instance has made its writes to them.
 */
function findInvolvedKeys(
  lines: readonly RankedLine[],
  faults: readonly RankedLine[],
  errorClues: ReadonlySet<string>,
): Map<ByteString, number> {
  const involvementByKey = new Map<ByteString, number>();
  const keysOf = (some: readonly RankedLine[]): ByteString[] => some.flatMap(({ keys = [] }) => keys);
  const involve = (keys: readonly ByteString[], involvement: number): void => {
    const distinct = new Set(keys);
    const share = involvement * Math.min(1, keysPerClueMax / distinct.size);
    for (const key of distinct) involvementByKey.set(key, Math.max(share, involvementByKey.get(key) ?? 0));
  };
  involve(keysOf(faults), 1);
  involve(
    keysOf(lines).filter((key) => errorClues.has(formatKey(key))),
    1,
  );
  const reads = lines.filter(({ event, keys = [], isWrite }) => event.type === 'result' && keys.length > 0 && !isWrite);
  involve(keysOf(reads.slice(-1)), 1);
  const lastReadMs = reads.at(-1)?.event.atMs ?? 0;
  involve(keysOf(reads.filter(({ event }) => lastReadMs - event.atMs < sourceMsMax)), 0.8);

  const sourcesByKey = new Map<ByteString, ByteString[]>();
  for (const [index, { event, keys = [], isWrite }] of lines.entries()) {
    if (isWrite !== true && event.type !== 'fault') continue;
    const isSource = (other: RankedLine): boolean =>
      other.event.hostName === event.hostName && event.atMs - other.event.atMs < sourceMsMax;
    for (const key of keys.filter((candidate) => involvementByKey.has(candidate))) {
      const sources = sourcesByKey.get(key) ?? [];
      sources.push(...keysOf(lines.slice(Math.max(0, index - sourceLinesMax), index + 1).filter(isSource)));
      sourcesByKey.set(key, sources);
    }
  }
  for (const [key, involvement] of [...involvementByKey]) involve(sourcesByKey.get(key) ?? [], 0.8 * involvement);
  return involvementByKey;
}

/** Favours what the faulted instance did around its fault, and whatever followed the fault. */
function closeness(
  { event }: RankedLine,
  index: number,
  faults: readonly RankedLine[],
  lines: readonly RankedLine[],
): number {
  const scores = faults.map((fault) => {
    const distance = index - lines.indexOf(fault);
    const isSameHost = event.hostName === fault.event.hostName;
    if (distance < 0) return isSameHost && fault.event.atMs - event.atMs < sourceMsMax ? 5 : 0;
    return (isSameHost ? 3 : 1) + 2 / (1 + distance / 10);
  });
  return Math.max(0, ...scores);
}
