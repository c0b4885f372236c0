// Selects the decisions of access control that an audit level records, and turns them into records. Fields are
// copied by name, so that nothing else in a request or result can reach the audit log.

import { isUtf8 } from 'node:buffer';
import { asBuffer, fromByteString, prefixEnd, type ByteString } from '../../base/bytes.js';
import type { AccessDecision } from '../access/authorizer.js';
import type { KeyRight } from '../access/rights.js';
import type { AuditConfig } from '../config/audit.js';

export type AuditLevel = NonNullable<AuditConfig['level']>;
type Json = Record<string, unknown>;

/** These bound the size of a record, whatever a client sends. */
const rangesPerRecordMax = 128;
const keyBytesMax = 256;
const textLengthMax = 500;
const changesPerRecordMax = 128;

/** Logins and access changes are recorded at every level. */
export function isAlwaysAudited({ rights, outcome, changes }: AccessDecision): boolean {
  return changes !== undefined || (rights.operation === 'login' && outcome === 'applied');
}

export function isAudited(decision: AccessDecision, level: AuditLevel): boolean {
  const { outcome, rights, result } = decision;
  // The state machine refuses the use of another user's lease or session.
  if (result?.code === 'DENIED') return true;
  if (level === 'all' || outcome === 'denied' || isAlwaysAudited(decision)) return true;
  return level === 'writes' && outcome === 'applied' && rights.operation !== 'keepLeases';
}

/** One record, or several for a long list of access changes. */
export function toAuditRecords(decision: AccessDecision): Json[] {
  const { user, principal, address, rights, outcome, denial, result, changes = [] } = decision;
  const { keys } = rights;
  const record = {
    outcome,
    // The operation of a stream is its topic, a string that the client chooses, so it is truncated.
    operation: rights.operation.slice(0, textLengthMax),
    user,
    principal: principal.name,
    tokenId: principal.tokenId,
    address: address === '' ? undefined : address,
    ranges: keys.length === 0 ? undefined : keys.slice(0, rangesPerRecordMax).map(rangeToJson),
    rangesOmitted: keys.length > rangesPerRecordMax ? keys.length - rangesPerRecordMax : undefined,
    code: result?.code,
    revision: result?.revision,
    reason: denial?.reason,
    msg: denial?.message.slice(0, textLengthMax) ?? `audit: ${rights.operation.slice(0, textLengthMax)} ${outcome}`,
  };
  const records: Json[] = [];
  for (let at = 0; at < changes.length; at += changesPerRecordMax)
    records.push({ ...record, changes: changes.slice(at, at + changesPerRecordMax) });
  return records.length === 0 ? [record] : records;
}

function rangeToJson({ right, start, end }: KeyRight): Json {
  const json: Json = { right };
  if (end === `${start}\0`) return addRangeBound(json, 'key', start);
  if (end === prefixEnd(start)) return addRangeBound(json, 'prefix', start);
  addRangeBound(json, 'start', start);
  return end === undefined ? json : addRangeBound(json, 'end', end);
}

function addRangeBound(json: Json, name: string, bound: ByteString): Json {
  const bytes = asBuffer(fromByteString(bound.slice(0, keyBytesMax)));
  if (isUtf8(bytes)) json[name] = bytes.toString();
  else json[`${name}Base64`] = bytes.toString('base64');
  if (bound.length > keyBytesMax) json['isTruncated'] = true;
  return json;
}
