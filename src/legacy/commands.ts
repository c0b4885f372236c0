// Decodes the log entries of the first release, so that its data can be migrated. A payload is
// little endian: u8 format (1), f64 cluster time, f64 wall time, u32 count, then each command as a u32 length
// and a MessagePack array.

import { Unpackr } from 'msgpackr';
import { asBuffer, toByteString, type ByteString } from '../base/bytes.js';
import { KvorumError } from '../base/errors.js';
import type { LogEntry } from '../raft/types.js';
import type { LegacySessionHeader } from './sessions.js';

/** `ifRevision` is the modRevision that the key must have. 0 means that the key must not exist. */
export type LegacyOperation =
  | {
      readonly kind: 'put';
      readonly key: ByteString;
      readonly value: Uint8Array;
      readonly ifRevision?: number;
    }
  | { readonly kind: 'delete'; readonly key: ByteString; readonly ifRevision?: number }
  | { readonly kind: 'deleteRange'; readonly start: ByteString; readonly end: ByteString | undefined }
  | { readonly kind: 'closeSession' };

export type LegacyCommand =
  | { readonly kind: 'client'; readonly stamp: LegacySessionHeader; readonly operation: LegacyOperation }
  | { readonly kind: 'expireSessions' };

export interface LegacyBatch {
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  readonly commands: readonly LegacyCommand[];
}

const headerBytes = 21;
const unpackr = new Unpackr({ useRecords: false, int64AsType: 'number' });

/** Throws `CORRUPT`. */
export function decodeBatch({ index, payload }: Pick<LogEntry, 'index' | 'payload'>): LegacyBatch {
  const bytes = asBuffer(payload);
  try {
    if (bytes[0] !== 1) throw new Error(`unknown format ${bytes[0]}`);
    const commands: LegacyCommand[] = [];
    let at = headerBytes;
    for (let left = bytes.readUInt32LE(17); left > 0; left--) {
      const end = at + 4 + bytes.readUInt32LE(at);
      commands.push(decodeCommand(unpackr.unpack(bytes.subarray(at + 4, end)) as unknown[]));
      at = end;
    }
    if (at !== bytes.length) throw new Error(`its commands end at byte ${at}, but it has ${bytes.length} bytes`);
    return { clusterTimeMs: bytes.readDoubleLE(1), wallTimeMs: bytes.readDoubleLE(9), commands };
  } catch (cause) {
    throw new KvorumError('CORRUPT', `log entry ${index} cannot be decoded: ${(cause as Error).message}`, {
      cause,
    });
  }
}

function decodeCommand([kind, id, createdMs, sequence, acknowledged, ...operation]: unknown[]): LegacyCommand {
  if (kind === 2) return { kind: 'expireSessions' };
  if (kind !== 1) throw new Error(`unknown command ${String(kind)}`);
  const stamp = {
    sessionId: checkText(id),
    createdMs: checkCount(createdMs),
    sequence: checkCount(sequence),
    acknowledgedThrough: checkCount(acknowledged),
  };
  return { kind: 'client', stamp, operation: decodeOperation(operation) };
}

function decodeOperation([kind, first, second, third]: unknown[]): LegacyOperation {
  if (kind === 1) return { kind: 'put', key: checkText(first), value: checkBytes(second), ...decodeCondition(third) };
  if (kind === 2) return { kind: 'delete', key: checkText(first), ...decodeCondition(second) };
  if (kind === 3) {
    return { kind: 'deleteRange', start: checkText(first), end: second === null ? undefined : checkText(second) };
  }
  if (kind === 4) return { kind: 'closeSession' };
  throw new Error(`unknown operation ${String(kind)}`);
}

function decodeCondition(field: unknown): { readonly ifRevision?: number } {
  if (field === null) return {};
  if (!Array.isArray(field) || field[0] !== 1) throw new Error('unknown condition');
  return { ifRevision: checkCount(field[1]) };
}

function checkBytes(field: unknown): Uint8Array {
  if (field instanceof Uint8Array) return field;
  throw new Error('a field is not binary');
}

function checkText(field: unknown): ByteString {
  return toByteString(checkBytes(field));
}

function checkCount(field: unknown): number {
  if (typeof field === 'number' && Number.isSafeInteger(field) && field >= 0) return field;
  throw new Error('a field is not an integer from 0 to 2^53-1');
}
