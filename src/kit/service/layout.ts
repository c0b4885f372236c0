// The keys of services: the service's prefix and a random id, with the instance as JSON. This file has no Node
// imports.

import type { CallOptions, Entry, Kvorum } from '../../client/index.js';
import { tryParseRecord } from '../common/json-record.js';
import { readPages } from '../common/pages.js';
import type { Instance } from './types.js';

const instanceKeyPattern = /^(.+)([0-9a-f]{32})$/s;

export interface ListedInstance extends Instance {
  /** The prefix of its service. */
  readonly service: string;
}

/**
 * Returns `undefined` for any other key. An instance needs a lease, or an imported copy of its key would stay for
 * ever.
 */
export function parseInstance({
  keyText,
  value,
  leaseId,
}: Pick<Entry, 'keyText' | 'value' | 'leaseId'>): ListedInstance | undefined {
  const [, service, id] = instanceKeyPattern.exec(keyText) ?? [];
  if (service === undefined || id === undefined || leaseId === 0) return undefined;
  const stored = tryParseRecord<Omit<Instance, 'id'>>(value, { address: 'string', ttlMs: 'number' });
  return stored && { service, id, address: stored.address, meta: stored.meta, ttlMs: stored.ttlMs };
}

/** The instances of all services whose prefix starts with `prefix`. */
export async function listInstances(kv: Kvorum, prefix: string, call: CallOptions = {}): Promise<ListedInstance[]> {
  const instances: ListedInstance[] = [];
  for await (const page of readPages(kv, { prefix, ...call })) {
    instances.push(...page.flatMap((entry) => parseInstance(entry) ?? []));
  }
  return instances;
}
