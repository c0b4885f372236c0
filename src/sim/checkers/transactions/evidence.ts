// Helpers shared by the transaction checkers: recording each element's writer, and quoting it in messages.

import { KvorumError } from '../../../base/errors.js';
import type { HistoryOperation } from '../../history/file.js';

/**
 * Records the writer of a list or set element. Throws INVALID_ARGUMENT for a second writer, because reads of
 * the element would be ambiguous.
 */
export function recordWriter(
  writers: Map<string, HistoryOperation>,
  key: string,
  element: string,
  operation: HistoryOperation,
): void {
  const other = writers.get(element);
  writers.set(element, operation);
  if (other === undefined) return;
  const both = `${quote(other.c)} at ${other.call} and ${quote(operation.c)} at ${operation.call}`;
  const message = `${quote(element)} was written to ${quote(key)} by ${both}: elements must be unique`;
  throw new KvorumError('INVALID_ARGUMENT', message, { details: { key, element } });
}

export function quote(text: string | undefined): string {
  return JSON.stringify(text);
}
