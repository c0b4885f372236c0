// Checks histories of transactions on lists, sets and counters. Only values and times are used, so the
// history may come from any store.

import type { HistoryOperation } from '../../history/file.js';
import { type Finding, Findings } from '../findings.js';
import { checkCounters } from './counters.js';
import { checkListAppend } from './list-append.js';
import { checkSets } from './sets.js';

/**
 * Checks for one order of all transactions, each between its call and its return, that explains every read of
 * a list, set or counter. Operations without `steps` are skipped. Throws INVALID_ARGUMENT if an element was
 * written twice.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { checkTransactions, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * for (const { message } of checkTransactions(history)) console.log(message);
 * ```
 */
export function checkTransactions(operations: readonly HistoryOperation[]): Finding[] {
  const findings = new Findings();
  checkListAppend(operations, findings);
  checkSets(operations, findings);
  checkCounters(operations, findings);
  return findings.list;
}
