// Decodes every version of every key from raw store records, in revision order, so that the checkers do not
// depend on the code that serves clients.

import { fromByteString } from '../../base/bytes.js';
import { parseHistoryKey } from '../../kv/records/schema.js';
import type { StoreRecord } from '../../kv/store.js';
import { decodeVersion } from '../../kv/records/version-record.js';
import type { StoredVersion } from '../checkers/clients/timeline.js';

const decoder = new TextDecoder();

/** Returns all versions in the records, by ascending revision. Throws CORRUPT for inconsistent records. */
export function readStoredVersions(records: readonly StoreRecord[]): StoredVersion[] {
  const facts: StoredVersion[] = [];
  for (const { key: storeKey, value: record } of records) {
    const position = parseHistoryKey(storeKey);
    if (position === undefined) continue;
    const { revision, sub } = position;
    const version = decodeVersion(record, undefined, revision, sub);
    facts.push({
      revision,
      key: decoder.decode(fromByteString(version.key)),
      deleted: version.deleted,
      value: decoder.decode(version.value),
      createRevision: version.createRevision,
      version: version.version,
    });
  }
  return facts;
}
