// The `etcd` section of the cluster file: whether and where a node serves etcd's v3 API, and its limits.

import { z } from 'zod';
import { fieldLimits } from '../../wire/limits.js';
import { findAddressProblem } from './address.js';

/** The settings of the etcd API. */
export interface EtcdConfig {
  /** Whether the node serves etcd's gRPC API and JSON gateway. Default: `true`. */
  readonly enabled?: boolean | undefined;
  /**
   * A second host:port to bind, with the same TLS settings and limits as the node's own. Without a host, as in
   * `:2379`, it is on the host that the node listens on.
   */
  readonly listen?: string | undefined;
  /**
   * The host:port that etcd's member list gives for this node, or an object with one for each node's name. Without a
   * host, as in `:2379`, it is on the host of the member's address. Default: from `listen`, else the member's address.
   */
  readonly advertise?: string | Readonly<Record<string, string>> | undefined;
  /** Whether `/metrics` also has the metrics that etcd's standard alerts read. Default: `false`. */
  readonly metrics?: boolean | undefined;
  /** The operations in one transaction, counted like etcd's `--max-txn-ops`: 1 to 4,000. Default: 128. */
  readonly txnOpsMax?: number | undefined;
  /**
   * The silence after which a watch with `progress_notify` gets a progress notification: 100 to 3,600,000
   * milliseconds. Default: 5,000.
   */
  readonly progressMs?: number | undefined;
  /**
   * What a quiet watch of the JSON gateway receives every 15 seconds: a `space`, a `progress` notification, or `none`,
   * which is a TCP probe without data every 28 seconds. `auto` sends a notification to the user agents `python-requests`, `aiohttp` and
   * `AnyEvent-HTTP`, and a space to other clients. Default: `none`.
   */
  readonly jsonHeartbeat?: 'auto' | 'space' | 'progress' | 'none' | undefined;
}

export const etcdDefaults = { txnOpsMax: 128, progressMs: 5_000 } as const;

function integerSchema(min: number, max: number): z.ZodType<number> {
  const message = `must be a whole number from ${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
  return z.number().refine((value) => Number.isInteger(value) && value >= min && value <= max, message);
}

const addressRuleText = 'must be host:port or :port, with a port of 1 to 65535';

function isAddressOrPort(text: string): boolean {
  return findAddressProblem(withDefaultHost('localhost:1', text)) === undefined;
}

/** Members exchange their addresses in a field of printable ASCII. */
export function canAnnounceAddress(address: string): boolean {
  return /^[!-~]+$/.test(address) && address.length <= fieldLimits.addressLengthMax;
}

const advertisedAddressSchema = z
  .string()
  .refine(isAddressOrPort, addressRuleText)
  .refine(canAnnounceAddress, `must be at most ${fieldLimits.addressLengthMax} ASCII characters`)
  .refine((text) => !isWildcardAddress(text), 'must be an address that clients can dial, not 0.0.0.0 or [::]');

/** @internal */
export const etcdSchema = z.strictObject({
  enabled: z.boolean().optional(),
  listen: z.string().refine(isAddressOrPort, addressRuleText).optional(),
  advertise: z
    .union(
      [advertisedAddressSchema, z.record(z.string(), advertisedAddressSchema)],
      'must be host:port or :port, or an object with such an address for each node',
    )
    .optional(),
  metrics: z.boolean().optional(),
  txnOpsMax: integerSchema(1, 4_000).optional(),
  progressMs: integerSchema(100, 3_600_000).optional(),
  jsonHeartbeat: z.enum(['auto', 'space', 'progress', 'none']).optional(),
});

/**
 * Describes a mistyped name in `advertise`. A name that is not among `memberIds` is accepted only if every member has an
 * entry, because it may then belong to a node that joins later.
 */
export function findAdvertiseProblem(config: EtcdConfig | undefined, memberIds: readonly string[]): string | undefined {
  const names = typeof config?.advertise === 'object' ? Object.keys(config.advertise) : [];
  const unknown = names.find((name) => !memberIds.includes(name));
  const missing = memberIds.filter((id) => !names.includes(id));
  if (unknown === undefined || missing.length === 0) return undefined;
  return `names ${JSON.stringify(unknown)}, which is not in members, and has no address for ${missing.join(', ')}; correct the name, give every member an address, or give this node's address without a name`;
}

/** The second address that a node listening on `listen` binds, if there is one. */
export function etcdListenAddress(config: EtcdConfig | undefined, listen: string): string | undefined {
  if (config?.listen === undefined || config.enabled === false) return undefined;
  const address = withDefaultHost(listen, config.listen);
  return address === listen ? undefined : address;
}

/** Gives an address such as `:2379` the host of `base`. */
export function withDefaultHost(base: string, address: string): string {
  return address.startsWith(':') ? base.slice(0, base.lastIndexOf(':')) + address : address;
}

export function isWildcardAddress(address: string): boolean {
  return /^(0\.0\.0\.0|\[[0:]+\]):/.test(address);
}
