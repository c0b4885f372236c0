// What is asked of the cluster to read: from the options of a call, or at a revision that is known.

import type { ByteString } from '../base/bytes.js';
import type { Revision } from '../kv/commands.js';
import * as check from './arguments.js';
import type { EngineGet, ReadFrom } from './engine/requests.js';
import type { ReadOptions } from './options.js';

/** Of every get: one object, where `readOf` would make another. */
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

/** The same by `readAt`. */
export function getAt(key: ByteString, revision: Revision): EngineGet {
  const { consistency, minRevision, readFrom } = readAt(revision);
  return { kind: 'get', consistency, revision, minRevision, readFrom, key };
}

/** Linearizable for revision 0, the newest; else whatever node has that revision may answer. */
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
