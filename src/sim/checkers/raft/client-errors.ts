// Checks that every request of a simulated client completes within its timeout, and fails only with an
// expected error code. Other checkers verify the contents of responses.

import { describeOperation, type OperationCall, type OperationRecord } from '../../history/history.js';
import type { Violations } from '../violations.js';

/** The errors that faults may cause. Any other error for a valid request is a bug. */
const expectedErrorCodes = new Set([
  'TIMEOUT',
  'UNAVAILABLE',
  'OVERLOADED',
  'NO_SPACE',
  'SESSION_EXPIRED',
  'SESSION_LIMIT',
]);
/** Whether the call needs the newer format level in a mixed-version run (world/machine/versions.ts). */
const needsNewerFormatLevel = (call: OperationCall): boolean =>
  call.kind === 'delete' || call.kind === 'transaction' || (call.kind === 'put' && call.twin !== undefined);
/** The allowed delay past a deadline. It is small because simulated clients are never busy. */
const deadlineSlackUs = 50_000;

export function checkClientErrors(operation: OperationRecord, violations: Violations): void {
  const { client, call, calledUs, returnedUs, timeoutMs, result } = operation;
  if (returnedUs === undefined || returnedUs > calledUs + timeoutMs * 1000 + deadlineSlackUs) {
    const took = returnedUs === undefined ? 'never returned' : `returned after ${(returnedUs - calledUs) / 1000} ms`;
    const message = `${describeOperation(operation)}; ${took}, but its timeout was ${timeoutMs} ms`;
    violations.add('deadline', client, message);
  }
  if (result?.kind !== 'failed' || expectedErrorCodes.has(result.code)) return;
  // checkers/transactions/bounds.ts verifies these refusals.
  const isBounded = call.kind === 'transaction' && call.steps.some((step) => 'max' in step);
  if (isBounded && result.code === 'CONFLICT' && result.outcome === 'none') return;
  if (result.code !== 'UNSUPPORTED' || !needsNewerFormatLevel(call)) {
    violations.add('unexpectedError', client, describeOperation(operation));
  }
}
