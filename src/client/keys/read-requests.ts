// Builds read requests, either from a call's options or for a known revision.

import type { ByteString } from '../../base/bytes.js';
import type { Revision } from '../../kv/commands.js';
import * as check from '../arguments.js';
import type { EngineGet, ReadFrom } from '../engine/requests.js';
import { optionNames, type ReadOptions } from '../options.js';

/**
 * Like `checkOptions`, for the options of a get. The general check reads and stores each field by a computed name,
 * which V8 cannot optimize. It still handles every unusual argument, and reports every error.
 */
export function checkGetOptions(options: ReadOptions, call: 'get' | 'getWithRevision'): ReadOptions {
  try {
    if (listsOnlyGetOptions(options)) {
      const { consistency, revision, minRevision, readFrom, timeoutMs, signal } = options;
      return { consistency, revision, minRevision, readFrom, timeoutMs, signal } satisfies Required<ReadOptions>;
    }
  } catch {
    // A getter or a proxy has thrown. The general check names the field.
  }
  return check.checkOptions(options, call);
}

/** Whether this is an object with at least one enumerable field, and each is an option of a get. */
function listsOnlyGetOptions(options: unknown): boolean {
  if (typeof options !== 'object' || Array.isArray(options) || ArrayBuffer.isView(options)) return false;
  let hasField = false;
  for (const name in options) {
    if (!optionNames.get.includes(name)) return false;
    hasField = true;
  }
  return hasField;
}

/** Builds a get request. It does not use `buildReadFields`, to save an allocation on this hot path. */
export function buildGet(key: ByteString, options: ReadOptions): EngineGet {
  return {
    kind: 'get',
    consistency: check.checkConsistency(options.consistency),
    revision: revisionOrNone(options.revision, 'revision'),
    minRevision: revisionOrNone(options.minRevision, 'minRevision'),
    readFrom: readFromOrDefault(options),
    key,
  };
}

/** Builds a get request with the settings of `readFieldsAtRevision`. */
export function buildGetAtRevision(key: ByteString, revision: Revision): EngineGet {
  const { consistency, minRevision, readFrom } = readFieldsAtRevision(revision);
  return { kind: 'get', consistency, revision, minRevision, readFrom, key };
}

/**
 * Revision 0 means the latest and needs a linearizable read. Any other can be served by any node that has it.
 */
export function readFieldsAtRevision(revision: Revision): Omit<EngineGet, 'kind' | 'key'> {
  const consistency = { kind: revision === 0 ? 'linearizable' : 'serializable' } as const;
  return { consistency, revision, minRevision: revision, readFrom: 'leaderOrFaster' };
}

export function buildReadFields(options: ReadOptions): Omit<EngineGet, 'kind' | 'key'> {
  return {
    consistency: check.checkConsistency(options.consistency),
    revision: revisionOrNone(options.revision, 'revision'),
    minRevision: revisionOrNone(options.minRevision, 'minRevision'),
    readFrom: readFromOrDefault(options),
  };
}

function revisionOrNone(given: Revision | undefined, name: string): Revision {
  return given === undefined ? 0 : check.checkRevision(given, name, 0);
}

function readFromOrDefault({ readFrom }: ReadOptions): ReadFrom {
  return readFrom === undefined ? 'leaderOrFaster' : check.checkReadFrom(readFrom);
}
