// Builds the warnings of a node's status.

import type { NodeWarning, NodeWarningKind } from '../wire/clients/warnings.js';

/** One warning for each message that is neither empty nor `undefined`. */
export function toWarnings(kind: NodeWarningKind, ...messages: readonly (string | undefined)[]): NodeWarning[] {
  return messages.flatMap((message) => (message === undefined || message === '' ? [] : [{ kind, message }]));
}
