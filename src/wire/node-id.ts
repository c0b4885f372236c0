// The syntax of node ids, shared by cluster files, flags and the wire. An id is used as a directory name and
// appears in flags, log lines and metric labels. It therefore has no path separators or control characters,
// and cannot start with `.` or `-`.

import { fieldLimits } from './limits.js';

const nodeIdPattern = new RegExp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,${fieldLimits.nodeIdLengthMax - 1}}$`);

/** The rule for error messages, worded to follow "must be". */
export const nodeIdRuleText: string =
  `1 to ${fieldLimits.nodeIdLengthMax} letters, digits, ".", "_" or "-", ` + 'the first one a letter or a digit';

export function isNodeId(text: string): boolean {
  return nodeIdPattern.test(text);
}

const suffixLength = 8;

/**
 * The id of a member that reuses an earlier member's name: the name followed by the first digits of its
 * instance id.
 */
export function nodeIdWithSuffix(name: string, instanceId: string): string {
  const digits = `.${instanceId.slice(0, suffixLength)}`;
  return name.slice(0, fieldLimits.nodeIdLengthMax - digits.length) + digits;
}

/** Whether the member `nodeId` is a node called `name`: the first one, or a later one with a suffix. */
export function hasNodeName(nodeId: string, name: string): boolean {
  if (nodeId === name) return true;
  const digits = nodeId.slice(-suffixLength);
  return /^[0-9a-f]{8}$/.test(digits) && nodeId === nodeIdWithSuffix(name, digits);
}
