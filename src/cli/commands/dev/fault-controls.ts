// Finds the fault controls of a running `kvorum dev`, and calls them for `kvorum fault`.

import type { Fault } from '../../../gateway/console/local-server.js';
import { NonZeroResultError, UsageError } from '../../terminal/exit-codes.js';
import { isLocalOrigin, readControlFile, type DevControlEndpoint } from './control-file.js';
import type { DevState } from './dev-faults.js';

/** A paused node accepts connections but never responds. */
const probeTimeoutMs = 3_000;
const localEndpointPattern = /^(?:ws:\/\/)?((?:127\.0\.0\.1|localhost):\d+)$/;

export interface DevClusterLocation {
  readonly directory: string;
  /** `undefined` if the directory alone identifies the cluster. */
  readonly endpoints: readonly string[] | undefined;
  /** Whether the user named the endpoints, so that the cluster in the directory must have one of them. */
  readonly hasExplicitEndpoints: boolean;
}

/** Tries the control file in the directory, and then asks the nodes. */
export async function findControlEndpoint(
  location: DevClusterLocation,
  signal: AbortSignal,
): Promise<DevControlEndpoint> {
  const { directory, endpoints, hasExplicitEndpoints } = location;
  const addresses = (endpoints ?? []).map((one) => one.replace(/^wss?:\/\//, '').replace(/^localhost:/, '127.0.0.1:'));
  const file = readControlFile(directory);
  if (file !== undefined && (!hasExplicitEndpoints || file.endpoints.some((one) => addresses.includes(one)))) {
    const state = await sendControlRequest(file, signal).catch(() => undefined);
    if (state?.pid === file.pid) return file;
  }
  const hint = 'start it, or give its --data-dir';
  if (endpoints === undefined)
    throw new NonZeroResultError('unavailable', `no kvorum dev is running in ${directory}: ${hint}`);
  const origin = await fetchControlOrigin(endpoints, signal);
  if (origin !== undefined) return { origin };
  throw new NonZeroResultError(
    'unavailable',
    `found no kvorum dev in ${directory} or at ${endpoints.join(',')}: ${hint}`,
  );
}

/** Returns the origin of the controls, or `undefined` if no node responds. */
async function fetchControlOrigin(endpoints: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  for (const endpoint of endpoints) {
    if (endpoint.startsWith('wss://')) continue;
    const address = localEndpointPattern.exec(endpoint)?.[1];
    if (address === undefined) throw notDevNodeError(endpoint);
    const limit = AbortSignal.any([signal, AbortSignal.timeout(probeTimeoutMs)]);
    const url = `http://${address}/console/config.json`;
    const response = await fetch(url, { signal: limit, redirect: 'error' }).catch(() => undefined);
    if (response === undefined) continue;
    const config = (await response.json().catch(() => undefined)) as { devOrigin?: unknown } | undefined;
    if (isLocalOrigin(config?.devOrigin)) return config.devOrigin;
    throw notDevNodeError(endpoint);
  }
  return undefined;
}

function notDevNodeError(endpoint: string): UsageError {
  return new UsageError(
    `${endpoint} is not a node of kvorum dev on this machine: a node run by kvorum start has no fault controls`,
  );
}

/** Injects the fault, if one is given, and returns the state of the nodes. */
export async function sendControlRequest(
  { origin, session }: DevControlEndpoint,
  signal: AbortSignal,
  request?: { readonly fault: Fault; readonly node: string },
): Promise<DevState> {
  const headers = { 'content-type': 'application/json', ...(session && { 'kvorum-console-session': session }) };
  const post = request && { method: 'POST', body: JSON.stringify(request) };
  const response = await fetch(`${origin}/console/dev`, { ...post, headers, signal }).catch(() => undefined);
  if (response?.ok === true) return (await response.json()) as DevState;
  throw new NonZeroResultError('unavailable', `kvorum dev does not respond at ${origin}: it may have stopped`);
}
