// Defines transaction steps on grow-only lists, sets and counters (the `steps` of a txn in a history file).
// Reading such a value reveals which writes preceded the read, so transactions can be ordered without knowing
// the store's internals.

import { assertNever } from '../../base/assert.js';

/** One step of a transaction, on the key `k`. */
export type HistoryStep =
  /** Adds an element at the end of a list. Elements are unique in a file. */
  | { readonly op: 'append'; readonly k: string; readonly v: string }
  /** Reads the list, including the effect of earlier steps. `v` is absent if no result was received. */
  | { readonly op: 'list'; readonly k: string; readonly v?: readonly string[] }
  /** Adds a new member to a set. Members are unique in a file. */
  | { readonly op: 'add'; readonly k: string; readonly v: string }
  /** Reads a set, like `list`. The order of members is irrelevant. */
  | { readonly op: 'set'; readonly k: string; readonly v?: readonly string[] }
  /** Adds one to a counter. The transaction fails if the result would be above `max`. */
  | { readonly op: 'increment'; readonly k: string; readonly max?: number }
  /** Reads a counter, like `list`. A missing counter reads as 0. */
  | { readonly op: 'number'; readonly k: string; readonly v?: number };

export type StepKind = HistoryStep['op'];

export const stepKindTable: Readonly<Record<StepKind, 1>> = {
  append: 1,
  list: 1,
  add: 1,
  set: 1,
  increment: 1,
  number: 1,
};
export const stepKinds = Object.keys(stepKindTable) as readonly StepKind[];

/** Whether steps of the kind change something. */
export function isWriteStep(kind: StepKind): boolean {
  return kind === 'append' || kind === 'add' || kind === 'increment';
}

/** Formats a step for messages. */
export function describeStep(step: HistoryStep): string {
  const key = JSON.stringify(step.k);
  switch (step.op) {
    case 'append':
      return `append ${JSON.stringify(step.v)} to ${key}`;
    case 'add':
      return `add ${JSON.stringify(step.v)} to ${key}`;
    case 'increment':
      return step.max === undefined ? `increment ${key}` : `increment ${key} up to ${step.max}`;
    case 'list':
    case 'set':
      return step.v === undefined ? `read ${key}` : `${key} is ${describeElements(step.v)}`;
    case 'number':
      return step.v === undefined ? `read ${key}` : `${key} is ${step.v}`;
    default:
      return assertNever(step);
  }
}

/** Only the end of a long list is shown, because the latest elements matter most. */
const elementsShownMax = 8;

function describeElements(elements: readonly string[]): string {
  const hidden = elements.length - elementsShownMax;
  const shown = elements.slice(-elementsShownMax).map((element) => JSON.stringify(element));
  return `[${hidden > 0 ? `${hidden} more, ` : ''}${shown.join(', ')}]`;
}
