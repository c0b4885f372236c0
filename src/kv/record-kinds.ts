// The registry of all record kinds in a store. Code that handles every kind iterates over it, so a new kind
// cannot be missed. A record of any other kind does not belong in a store.

import type { ByteString } from '../base/bytes.js';
import { configurationRecord, type AppliedConfiguration } from './tables/configuration.js';
import { leaseRecord, type LeaseRecord } from './tables/leases.js';
import { momentRecord, type Moment } from './tables/moments.js';
import { sessionRecord, type Session } from './tables/sessions.js';
import { isOfKind, type RecordKind } from './records/record-kind.js';
import {
  appliedKey,
  corrupt,
  decodeApplied,
  decodeLive,
  decodeRemoval,
  decodeStaging,
  decodeTombstone,
  encodeApplied,
  encodeLive,
  encodeRemoval,
  encodeStaging,
  encodeTombstone,
  livePrefix,
  placeOf,
  removalKey,
  stagingKey,
  supersededPrefix,
  tombstonePrefix,
  versionPrefix,
  type AppliedRecord,
  type Head,
  type RemovalRecord,
  type StagingRecord,
  type Version,
} from './records/schema.js';
import { decodeSuperseded, encodeSuperseded, type SupersededRecord } from './records/superseded.js';
import { decodeVersion, encodeVersion } from './records/version-record.js';

/** The decoded type of each kind. */
interface Contents {
  live: Head;
  tombstone: Head;
  version: Version;
  session: Session;
  moment: Moment;
  lease: LeaseRecord;
  configuration: AppliedConfiguration;
  applied: AppliedRecord;
  superseded: SupersededRecord;
  removal: RemovalRecord;
  staging: StagingRecord;
}

export const recordKinds = {
  live: {
    keys: livePrefix,
    inSnapshot: 'follows',
    encode: encodeLive,
    decode: (storeKey, record) => decodeLive(record, storeKey),
  },
  tombstone: {
    keys: tombstonePrefix,
    inSnapshot: 'follows',
    encode: encodeTombstone,
    decode: (storeKey, record) => decodeTombstone(record, storeKey),
  },
  version: {
    keys: versionPrefix,
    inSnapshot: 'history',
    encode: encodeVersion,
    decode: (storeKey, record) => {
      const place = placeOf(storeKey);
      if (place === undefined) throw corrupt(storeKey, 'is not a history record');
      return decodeVersion(record, undefined, place.revision, place.sub);
    },
  },
  session: sessionRecord,
  moment: momentRecord,
  lease: leaseRecord,
  configuration: configurationRecord,
  applied: {
    keys: appliedKey,
    inSnapshot: 'end',
    encode: encodeApplied,
    decode: (_storeKey, record) => decodeApplied(record),
  },
  superseded: {
    keys: supersededPrefix,
    inSnapshot: 'local',
    encode: encodeSuperseded,
    decode: decodeSuperseded,
  },
  removal: {
    keys: removalKey,
    inSnapshot: 'local',
    encode: encodeRemoval,
    decode: (_storeKey, record) => decodeRemoval(record),
  },
  staging: {
    keys: stagingKey,
    inSnapshot: 'local',
    encode: encodeStaging,
    decode: (_storeKey, record) => decodeStaging(record),
  },
} satisfies { [K in keyof Contents]: RecordKind<Contents[K]> };

const all: readonly RecordKind<unknown>[] = Object.values<RecordKind<unknown>>(recordKinds);

/** The kind of a record; `undefined` for one that no store should hold. */
export function recordKindOf(storeKey: ByteString): RecordKind<unknown> | undefined {
  return all.find((kind) => isOfKind(kind, storeKey));
}
