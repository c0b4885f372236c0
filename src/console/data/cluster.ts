// Polls what every screen needs: the caller's rights, the cluster's status and, under `kvorum dev`, its faults.

import { signal } from '@preact/signals';
import { readBytesField } from '../text/bytes.js';
import { fetchJson, getJson } from './api.js';
import { endIdentity, recordCluster, recordUser, scopedSignal } from './identity.js';
import { pollWhileVisible, type LoadResult } from './load.js';
import { apiBase, config, pageBaseUrl, currentUser, type CurrentUser, type PageConfig } from './session.js';

/** A node that is not reachable has only the first four fields. */
export interface NodeReport {
  readonly id: string;
  readonly address: string;
  readonly reachable: boolean;
  readonly reason?: string;
  readonly role?: string;
  readonly state?: string;
  readonly term?: number;
  readonly commitIndex?: number;
  readonly appliedIndex?: number;
  readonly revision?: number;
  readonly stateHash?: string;
  readonly stateHashIndex?: number;
  readonly version?: string;
  readonly dbBytes?: number;
  readonly logBytes?: number;
  readonly diskFreeBytes?: number;
  readonly spaceShortage?: string;
  readonly difference?: string;
  readonly trouble?: string;
}

export interface Status {
  readonly clusterId: string | null;
  readonly leader: string | null;
  readonly term: number;
  readonly learners: readonly string[] | null;
  readonly unavailable: readonly string[] | null;
  readonly hasQuorum: boolean | null;
  readonly failuresTolerated: number | null;
  readonly nodes: readonly NodeReport[];
}

export interface RateSample {
  readonly atMs: number;
  readonly revision: number;
  readonly writesPerSecond: number | null;
  readonly largestLagEntries: number;
}

/** A node's state under `kvorum dev`, from `atMs` until its next sample. */
export interface NodeRoleSample {
  readonly atMs: number;
  readonly node: string;
  readonly role: 'leader' | 'follower' | 'waiting' | 'starting' | 'stopped';
  readonly term: number;
  readonly isPartitioned: boolean;
}

export interface DevState {
  readonly nowMs: number;
  readonly nodes: readonly NodeRoleSample[];
  readonly timeline: readonly NodeRoleSample[];
}

const samplesMax = 300;

export const status = scopedSignal<LoadResult<Status>>({});
export const rateSamples = scopedSignal<readonly RateSample[]>([]);
export const devClusterState = signal<LoadResult<DevState>>({});

/** How many committed entries the node has not applied. */
export function nodeLag({ nodes }: Status, { appliedIndex }: NodeReport): number | undefined {
  const committed = Math.max(...nodes.map(({ commitIndex = 0 }) => commitIndex));
  return appliedIndex === undefined ? undefined : Math.max(0, committed - appliedIndex);
}

export function startClusterPolling(): void {
  pollWhileVisible(readCurrentUser, applyUser, { pollIntervalMs: 5_000 });
  const readStatus = (stop: AbortSignal): Promise<Status> => getJson('/v1/status', { timeoutMs: 1_000 }, stop);
  pollWhileVisible(readStatus, applyStatus, { pollIntervalMs: 1_000 });
  if (config.value.devOrigin !== undefined) pollWhileVisible(readDevState, applyDevState, { pollIntervalMs: 400 });
}

/** A restarted `kvorum dev` serves its controls on another port, which its nodes report. */
async function readDevState(signal: AbortSignal): Promise<DevState> {
  if (devClusterState.peek().error !== undefined)
    config.value = await fetchJson<PageConfig>({ path: '/console/config.json' }, { signal, token: '' });
  return fetchJson({ path: '/console/dev' }, { baseUrl: config.peek().devOrigin ?? pageBaseUrl, signal, token: '' });
}

async function readCurrentUser(stop: AbortSignal): Promise<CurrentUser> {
  const found = await getJson<CurrentUser>('/v1/access/self', {}, stop);
  const readable = found.readable.map((span) => ({
    start: readBytesField(span, 'start') ?? '',
    end: readBytesField(span, 'end'),
  }));
  return { isEnabled: found.isEnabled, user: found.user, roles: found.roles, readable };
}

function applyUser({ data, error }: LoadResult<CurrentUser>): void {
  if (error === undefined && data !== undefined) recordUser(data);
  else if (error?.isTransient === false && currentUser.peek() !== undefined) endIdentity();
}

function applyStatus(result: LoadResult<Status>): void {
  const { data, error } = result;
  if (data?.clusterId) recordCluster(data.clusterId);
  status.value = result;
  if (data === undefined || error !== undefined || !data.nodes.some((node) => node.reachable)) return;
  const [atMs, last] = [Date.now(), rateSamples.value.at(-1)];
  const revision = Math.max(...data.nodes.map((node) => node.revision ?? 0));
  const writesPerSecond = last ? Math.max(0, ((revision - last.revision) * 1_000) / (atMs - last.atMs)) : null;
  const largestLagEntries = Math.max(...data.nodes.map((node) => nodeLag(data, node) ?? 0));
  rateSamples.value = [...rateSamples.value, { atMs, revision, writesPerSecond, largestLagEntries }].slice(-samplesMax);
}

/** While the page's node is down or cut off, requests go through `kvorum dev` to another node. */
function applyDevState({ data, error }: LoadResult<DevState>): void {
  // The timeline and the buttons belong to a process that may be gone.
  devClusterState.value = error ? { error } : { data };
  const { nodeId, devOrigin = pageBaseUrl } = config.value;
  const own = devClusterState.peek().data?.nodes.find(({ node }) => node === nodeId);
  const isLost = own !== undefined && (own.isPartitioned || own.role === 'stopped' || own.role === 'starting');
  apiBase.value = isLost ? devOrigin : pageBaseUrl;
}
