// Builds read requests, either from a call's options or for a known revision.

import type { ByteString } from '../base/bytes.js';
import type { Revision } from '../kv/commands.js';
import * as check from './arguments.js';
import type { EngineGet, ReadFrom } from './engine/requests.js';
import type { ReadOptions } from './options.js';

/** Builds a get request. It does not use `readOf`, to save an allocation on this hot path. */
export function getOf(key: ByteString, options: ReadOptions): EngineGet {
  return {
    kind: 'get',
    consistency: check.consistencyOf(options.consistency),
    revision: revisionOrNone(options.revision, 'revision'),
    minRevision: revisionOrNone(options.minRevision, 'minRevision'),
    readFrom: readFromOrDefault(options),
    key,
  };
}

/** Builds a get request with the settings of `readAt`. */
export function getAt(key: ByteString, revision: Revision): EngineGet {
  const { consistency, minRevision, readFrom } = readAt(revision);
  return { kind: 'get', consistency, revision, minRevision, readFrom, key };
}

/**
 * Revision 0 means the latest and needs a linearizable read. Any other can be served by any node that has it.
 */
export function readAt(revision: Revision): Omit<EngineGet, 'kind' | 'key'> {
  const consistency = { kind: revision === 0 ? 'linearizable' : 'serializable' } as const;
  return { consistency, revision, minRevision: revision, readFrom: 'leaderOrQuicker' };
}

export function readOf(options: ReadOptions): Omit<EngineGet, 'kind' | 'key'> {
  return {
    consistency: check.consistencyOf(options.consistency),
    revision: revisionOrNone(options.revision, 'revision'),
    minRevision: revisionOrNone(options.minRevision, 'minRevision'),
    readFrom: readFromOrDefault(options),
  };
}

function revisionOrNone(given: Revision | undefined, name: string): Revision {
  return given === undefined ? 0 : check.revisionOf(given, name, 1);
}

function readFromOrDefault({ readFrom }: ReadOptions): ReadFrom {
  return readFrom === undefined ? 'leaderOrQuicker' : check.readFromOf(readFrom);
}
