// Checks that this software can decode log entries, both incoming ones and those already in the log.

import { KvorumError } from '../../base/errors.js';
import { checkSupportedLevel, type FormatSupport } from '../../kv/format-level.js';
import type { AppendEntries } from '../../raft/messages.js';
import type { LogEntry } from '../../raft/types.js';
import { checkEntryPayload } from '../../wire/commands/entry-check.js';
import { decodeMembers } from '../../wire/commands/members.js';

/**
 * Throws `FORMAT` for an entry of an unsupported format level, and `PROTOCOL` for a malformed one. Neither
 * may be appended, since the node could not read it back.
 */
export function checkPayloads(message: AppendEntries, software: FormatSupport): void {
  for (const { index, kind, payload } of message.entries) {
    if (kind === 'noop' || index === 1) continue;
    try {
      if (kind === 'configuration') decodeMembers(payload);
      else checkEntryPayload(payload, software);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      throw new KvorumError(error.code, `entry ${index} from ${message.from}: ${error.message}`);
    }
  }
}

/**
 * Throws `FORMAT` for a logged entry that this software cannot read. The software is older than its data,
 * which is not corruption.
 */
export function checkEntryFormatLevels(entries: readonly LogEntry[], software: FormatSupport): void {
  for (const { kind, payload } of entries) {
    if (kind === 'command') checkSupportedLevel(payload[0] ?? 0, software, 'the entry has');
  }
}
