// The results of checking a history file: the violated invariant, the operations involved and a message. The
// file may come from any store, so a finding has no node or virtual time.

import { describeHistoryOperation, type HistoryOperation } from '../history/file.js';
import type { InvariantId } from './violations.js';

/** A violation that a checker found in a history, with the operations that prove it. */
export interface Finding {
  readonly id: InvariantId;
  readonly key: string;
  readonly message: string;
  /** The operations that prove the violation, starting with the one whose response is wrong. */
  readonly operations: readonly HistoryOperation[];
}

/** The maximum number of findings kept. Later findings are usually consequences of the first ones. */
const findingsMax = 50;

export class Findings {
  readonly list: Finding[] = [];

  /** The message consists of the first operation, `reason`, and the other operations. */
  add(id: InvariantId, reason: string, ...operations: readonly HistoryOperation[]): void {
    const [first, ...others] = operations;
    if (first === undefined || this.list.length >= findingsMax) return;
    const description = others.map(describeHistoryOperation).join('; ');
    const between = description === '' ? '' : reason.endsWith(':') ? ' ' : '; ';
    const message = `${describeHistoryOperation(first)}; ${reason}${between}${description}`;
    this.list.push({ id, key: first.k, message, operations });
  }
}
