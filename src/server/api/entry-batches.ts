// Packs writes into the payloads of log entries.

import type { Millis } from '../../base/env.js';
import { createClientCommand, type ClientCommand, type EntryTimes } from '../../kv/commands.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import { principalTagBytes } from '../../wire/commands/principal.js';
import { entryLimits } from '../../wire/limits.js';
import { loggedName, type Caller } from './caller.js';

/** A validated write, both encoded (for the log) and decoded (for this node's own apply). */
export interface PendingWrite {
  readonly caller: Caller;
  readonly requestId: number;
  readonly encodedCommand: Uint8Array;
  /** If access control authorized the write, this has its principal and its authorization, which are logged. */
  readonly command: ClientCommand;
  /** The most that it can add to the data that the store quota limits. Default 0. */
  readonly growthBytes?: number | undefined;
  readonly arrivedMs: Millis;
  /** The time that the caller had left when it sent the write. */
  readonly timeoutMs: Millis;
}

/** The writes of one entry. */
export interface EntryBatch {
  readonly payload: Uint8Array;
  readonly times: EntryTimes;
  readonly writes: readonly PendingWrite[];
}

export function loggedBytes({ encodedCommand, command }: PendingWrite): number {
  return encodedCommand.length + principalTagBytes(command.principal, command.authorization);
}

/** Packs the writes, in order, into as few entries as possible. */
export function packEntries(
  writes: readonly PendingWrite[],
  formatLevel: number,
  stamp: () => EntryTimes,
): EntryBatch[] {
  const groups: PendingWrite[][] = [];
  let group: PendingWrite[] = [];
  let bytes = Infinity;
  for (const write of writes) {
    const writeBytes = loggedBytes(write);
    if (group.length >= entryLimits.commandsMax || bytes + writeBytes > entryLimits.bytesMax) {
      groups.push((group = []));
      bytes = 0;
    }
    group.push(write);
    bytes += writeBytes;
  }
  return groups.map((each) => encodeBatch(each, formatLevel, stamp()));
}

function encodeBatch(writes: readonly PendingWrite[], formatLevel: number, times: EntryTimes): EntryBatch {
  const isAuthorized = writes.some(hasAuthorization);
  const payload = encodeEntryPayload(
    times,
    formatLevel,
    writes.map((write) => write.encodedCommand),
    isAuthorized || writes.some(hasPrincipal) ? writes.map((write) => write.command.principal) : undefined,
    isAuthorized ? writes.map((write) => write.command.authorization) : undefined,
  );
  return { payload, times, writes };
}

/**
 * Attaches the caller's principal, so that the command equals what other members decode from the log. An
 * authorized command has it already, and an anonymous one has none.
 */
export function withPrincipal(write: PendingWrite): PendingWrite {
  const { caller, requestId, encodedCommand, command, growthBytes, arrivedMs, timeoutMs } = write;
  const { session, operation, guard, authorization } = command;
  const principal = loggedName(caller.principal);
  if (principal === undefined || authorization !== undefined) return write;
  return {
    caller,
    requestId,
    encodedCommand,
    command: createClientCommand(session, operation, guard, principal),
    growthBytes,
    arrivedMs,
    timeoutMs,
  };
}

function hasAuthorization({ command }: PendingWrite): boolean {
  return command.authorization !== undefined;
}

function hasPrincipal({ command }: PendingWrite): boolean {
  return command.principal !== undefined;
}
