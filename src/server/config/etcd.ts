// The `etcd` section of the cluster file: whether and where a node serves etcd's v3 API, and its limits.

import { z } from 'zod';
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
  /** The operations in one transaction, counted like etcd's `--max-txn-ops`: 1 to 4,000. Default: 128. */
  readonly txnOpsMax?: number | undefined;
  /**
   * The silence after which a watch with `progress_notify` gets a progress notification: 100 to 3,600,000
   * milliseconds. Default: 5,000.
   */
  readonly progressMs?: number | undefined;
}

export const etcdDefaults = { txnOpsMax: 128, progressMs: 5_000 } as const;

function integerSchema(min: number, max: number): z.ZodType<number> {
  const message = `must be a whole number from ${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
  return z.number().refine((value) => Number.isInteger(value) && value >= min && value <= max, message);
}

export const etcdSchema = z.strictObject({
  enabled: z.boolean().optional(),
  listen: z
    .string()
    .refine(
      (text) => findAddressProblem(withListenHost('localhost:1', text)) === undefined,
      'must be host:port or :port, with a port of 1 to 65535',
    )
    .optional(),
  txnOpsMax: integerSchema(1, 4_000).optional(),
  progressMs: integerSchema(100, 3_600_000).optional(),
});

/** The second address that a node listening on `listen` binds, if there is one. */
export function etcdListenAddress(config: EtcdConfig | undefined, listen: string): string | undefined {
  if (config?.listen === undefined || config.enabled === false) return undefined;
  const address = withListenHost(listen, config.listen);
  return address === listen ? undefined : address;
}

function withListenHost(listen: string, address: string): string {
  return address.startsWith(':') ? listen.slice(0, listen.lastIndexOf(':')) + address : address;
}
