// Warns of a condition on a revision or version that is given as `undefined`, as in `ifRevision: entry?.modRevision` for a
// missing key. It counts as no condition, on which programs may rely, so it cannot be refused.

import { platform } from '../links/platform.js';

/** The messages are made of the names of calls and fields, so there are few. */
const reportedMessages = new Set<string>();

const adviceForExistingKey = 'if the key was missing, skip the call, because the "?? 0" of a put is not accepted here';
const adviceByOptionCall = new Map([
  ['put', 'to require that a missing key is still missing, write ifRevision: entry?.modRevision ?? 0'],
  ['delete', adviceForExistingKey],
  ['setTtl', adviceForExistingKey],
]);

/** `copy` has those of the `given` options that are not `undefined`. */
export function warnOfUndefinedIfRevision(call: string, given: object, copy: object): void {
  const advice = adviceByOptionCall.get(call);
  // `{ ifRevision: entry?.modRevision, ifAbsent: entry === undefined }` is correct.
  if (advice === undefined || Reflect.get(copy, 'ifAbsent') === true) return;
  warnOfUndefinedCondition(call, 'ifRevision', given, copy, advice);
}

export function warnOfUndefinedCondition(
  call: string,
  field: string,
  given: object,
  copy: object,
  advice: string,
): void {
  if (field in copy || !hasField(given, field)) return;
  const message = `${call}: ${field} is undefined, so it is not checked, and concurrent writes can be lost; ${advice}; if you want no condition, leave ${field} out`;
  if (reportedMessages.has(message)) return;
  reportedMessages.add(message);
  platform.warn(message);
}

function hasField(given: object, field: string): boolean {
  try {
    return field in given;
  } catch {
    // A proxy's trap must not fail a call for the sake of a warning.
    return false;
  }
}

/** The option `name`, or no option if there is no condition. */
export function conditionOption<Name extends 'ifRevision' | 'ifVersion'>(
  name: Name,
  value: number | undefined,
): Partial<Record<Name, number>> {
  return value === undefined ? {} : ({ [name]: value } as Record<Name, number>);
}
