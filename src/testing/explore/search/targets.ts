// Sorts the requests of a run into kinds, and chooses the occurrences of each kind at which faults are aimed.

import { asBuffer } from '../../../base/bytes.js';
import { scenarioName } from '../globals/host.js';
import type { KeyNames } from '../requests/key-names.js';
import { formatKey, hasSucceeded, isAction, maskIds, type Step } from '../requests/steps.js';
import { learnKeyNames } from '../requests/words.js';
import type { RecordedRequest } from '../run/events.js';
import type { RunOutcome } from '../run/run.js';

/** The requests that one line of the user's code sends for keys of one shape. */
export interface RequestKind {
  readonly id: number;
  readonly label: string;
  /** Whether it does not occur without a fault. */
  readonly isRecovery: boolean;
}

export interface Target {
  readonly kind: RequestKind;
  readonly recorded: RecordedRequest;
  /** Whether it has a key of the user's own, and not only keys of locks or of the kit. A call to or from a partner counts as one. */
  readonly hasOwnKey: boolean;
  readonly isOwnKeyWatchedBySender: boolean;
  readonly isOwnKeyWatchedByOthers: boolean;
}

export const kindsMax = 500;
/** A line that writes keys of more shapes than this has names in their directories. */
const shapesPerLineMax = 4;
const usualOccurrences = 3;
const occurrencesMax = 6;
/** A helper such as `save` makes another kind of write for each line that calls it. */
const occurrencesWithCallersMax = 16;

export class KindCatalog {
  isFull = false;
  private readonly kindById = new Map<string, RequestKind>();
  private readonly shapeCountByLine = new Map<string, number>();

  /** The requests of the run that a fault can be aimed at. Kinds that were not seen before are added. */
  listTargets({ log, settledRequestCount, firedFaults }: RunOutcome): Target[] {
    const names = learnKeyNames(log.requests);
    return log.requests.slice(0, settledRequestCount).flatMap((recorded) => {
      const { role, steps, service, callSite } = recorded;
      const hasOwnKey = recorded.request === undefined || steps.some((step) => isOwnKey(step, names));
      if (role === 'read' && (service === undefined || !hasOwnKey || callSite?.isThroughKit !== false)) return [];
      if (service === undefined && recorded.keysWatchedByOthers.length === 0) return [];
      const kind = this.findKind(recorded, names, firedFaults.length > 0);
      if (kind === undefined) return [];
      const hasOwn = (keys: readonly string[]): boolean =>
        steps.some((step) => keys.includes(step.key) && isOwnKey(step, names));
      const isOwnKeyWatchedBySender = hasOwn(recorded.keysWatchedBySender);
      return [
        {
          kind,
          recorded,
          hasOwnKey,
          isOwnKeyWatchedBySender,
          isOwnKeyWatchedByOthers: hasOwn(recorded.keysWatchedByOthers),
        },
      ];
    });
  }

  private findKind(recorded: RecordedRequest, names: KeyNames, isRecovery: boolean): RequestKind | undefined {
    const { service = scenarioName, role, steps, callSite } = recorded;
    const describe = (shapeOf: (key: string) => string): string => {
      // A lease is known to be a lock's only if the lock was then requested, which a fault can prevent.
      const texts = steps.map((step) =>
        step.key === '' ? step.verb : (names.name(step)?.kind ?? `${step.verb} ${shapeOf(step.key)}`.trim()),
      );
      return [...new Set(texts.filter((text) => text !== ''))].slice(0, 4).join(', ') || 'bookkeeping of the kit';
    };
    // The kit's background work has a line of the user's on its stack only by chance.
    const hasLine =
      callSite !== undefined &&
      (!callSite.isThroughKit || role === 'call' || steps.some((step) => isOwnKey(step, names)));
    const line = `${service} ${hasLine ? callSite.lines[0] : ''} ${describe(() => '')}`;
    const shapeCount = this.shapeCountByLine.get(line) ?? 0;
    const exactId = `${line} ${describe(toDirectory)}`;
    const id = this.kindById.has(exactId) || shapeCount < shapesPerLineMax ? exactId : line;
    const known = this.kindById.get(id);
    if (known !== undefined) return known;
    this.isFull ||= this.kindById.size >= kindsMax;
    if (this.isFull) return undefined;
    const label = `${service}: ${describe((key) => maskIds(formatKey(key)))}`;
    const kind = { id: this.kindById.size, label, isRecovery };
    this.kindById.set(id, kind);
    this.shapeCountByLine.set(line, shapeCount + 1);
    return kind;
  }
}

function isOwnKey(step: Step, names: KeyNames): boolean {
  return step.key !== '' && names.name(step) === undefined;
}

/** The last part of a key is usually an id, even if it is a name. */
function toDirectory(key: string): string {
  return maskIds(key).replace(/[^/:]*$/, '');
}

export function groupByKind(targets: readonly Target[]): Map<RequestKind, Target[]> {
  return Map.groupBy(targets, ({ kind }) => kind);
}

/**
 * Chooses the first two occurrences and the last one, and some more that differ from those: in their instance, their
 * callers, their success, or their keys and values apart from ids.
 */
export function chooseOccurrences(occurrences: readonly Target[]): Target[] {
  // The contents of webhooks are unknown, so any two may differ.
  if (occurrences[0]?.recorded.role === 'webhook')
    return occurrences.toSpliced(occurrencesMax, Math.max(0, occurrences.length - occurrencesMax - 1));
  const usual = [...occurrences.slice(0, usualOccurrences - 1), ...occurrences.slice(-1)];
  const chosen = new Set(usual);
  const traits = [
    { traitOf: describeCircumstances, chosenMax: occurrencesMax },
    { traitOf: describeContent, chosenMax: occurrencesMax },
    { traitOf: describeCaller, chosenMax: occurrencesWithCallersMax },
  ];
  for (const { traitOf, chosenMax } of traits) {
    const seen = new Set([...chosen].map(traitOf));
    for (const target of occurrences) {
      if (chosen.size >= chosenMax) break;
      const trait = traitOf(target);
      if (!seen.has(trait)) chosen.add(target);
      seen.add(trait);
    }
  }
  return occurrences.filter((target) => chosen.has(target));
}

function describeCircumstances({ recorded: { hostName, request, result } }: Target): string {
  return `${hostName} ${request !== undefined && result !== undefined && hasSucceeded(request, result)}`;
}

function describeContent({ recorded: { address, steps, callSite }, hasOwnKey }: Target): string {
  if (!hasOwnKey) return '';
  const values = steps.slice(0, 2).map(({ value }) => (value ? asBuffer(value.subarray(0, 200)).toString() : ''));
  return `${address} ${callSite?.lines[1]} ${maskIds(values.join())}`;
}

function describeCaller({ recorded: { role, callSite }, hasOwnKey }: Target): string {
  return hasOwnKey && isAction(role) ? (callSite?.lines[1] ?? '') : '';
}
