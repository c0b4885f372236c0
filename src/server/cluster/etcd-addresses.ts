// Chooses the address that etcd's member list gives for each member. Clients such as Vault and Patroni replace their
// endpoints with that list. Each node announces its own address to its peers, so it is not replicated state.

import type { Member } from '../../wire/clients/responses.js';
import type { EtcdEndpoint } from '../../wire/peers/frames.js';
import { splitAddress } from '../config/address.js';
import {
  canAnnounceAddress,
  etcdListenAddress,
  isWildcardAddress,
  withDefaultHost,
  type EtcdConfig,
} from '../config/etcd.js';
import { isLoopback } from '../listen-address.js';

/** What a node that is the member `own` and binds `listen` announces. */
export function findOwnEtcdEndpoint(config: EtcdConfig | undefined, own: Member, listen: string): EtcdEndpoint {
  if (config?.enabled === false) return { isEnabled: false, address: undefined };
  const advertised = typeof config?.advertise === 'string' ? config.advertise : findByName(config, own.nodeId);
  return { isEnabled: true, address: advertised ?? deriveFromListen(config, own.address, listen) };
}

/** The second address, unless the clients that reach the member's own address evidently cannot use it. */
function deriveFromListen(config: EtcdConfig | undefined, address: string, listen: string): string | undefined {
  const bound = etcdListenAddress(config, listen);
  if (bound === undefined || (isLoopback(bound) && !isLoopback(address))) return undefined;
  const isPortMapped = splitAddress(address).port !== splitAddress(listen).port;
  if (isPortMapped) return undefined;
  const { host, port } = splitAddress(bound);
  // The member's own host is the one that clients can resolve and that its certificate names.
  if (isWildcardAddress(bound) || host === splitAddress(listen).host) return `:${port}`;
  return canAnnounceAddress(bound) ? bound : undefined;
}

/** What one node knows of the members' addresses for etcd clients. */
export interface EtcdAddressSources {
  readonly config: EtcdConfig | undefined;
  readonly own: Member;
  /** `undefined` for a member that has not been connected since this node started. */
  readonly findEndpoint: (nodeId: string) => EtcdEndpoint | undefined;
}

/** `undefined` if the member serves no etcd clients. */
export function resolveEtcdAddress(sources: EtcdAddressSources, { nodeId, address }: Member): string | undefined {
  const endpoint = sources.findEndpoint(nodeId);
  if (endpoint?.isEnabled === false) return undefined;
  const known = endpoint?.address ?? findByName(sources.config, nodeId);
  const chosen = known ?? (endpoint === undefined ? assumeSamePort(sources, address) : undefined);
  return chosen === undefined ? address : withDefaultHost(address, chosen);
}

/** A port without a host in the cluster file is meant for every member, unless they share a host. */
function assumeSamePort({ config, own, findEndpoint }: EtcdAddressSources, address: string): string | undefined {
  const setting = typeof config?.advertise === 'string' ? config.advertise : config?.listen;
  const isOtherHost = splitAddress(address).host !== splitAddress(own.address).host;
  return isOtherHost && setting?.startsWith(':') === true ? findEndpoint(own.nodeId)?.address : undefined;
}

function findByName(config: EtcdConfig | undefined, nodeId: string): string | undefined {
  const byName = typeof config?.advertise === 'object' ? config.advertise : {};
  return Object.hasOwn(byName, nodeId) ? byName[nodeId] : undefined;
}
