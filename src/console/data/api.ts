// Sends requests to the HTTP API. Every failure becomes an `ApiError`, and a write is never retried.

import { toUint8Array } from '../text/bytes.js';
import { formatCurl, toQueryString, type ApiCall, type Query } from '../text/curl.js';
import { endIdentity, identitySignal } from './identity.js';
import { apiBase, config, consoleSession, isSignInOpen, authRejection, token } from './session.js';

/** Longer than the 10 s after which a node gives up. */
const timeoutMs = 15_000;

export class ApiError extends Error {
  /** 0 if there was no response. */
  readonly status: number;
  /** The request was a write that may have been applied. */
  readonly isOutcomeUnknown: boolean;

  constructor(message: string, status: number, isOutcomeUnknown = false) {
    super(message);
    this.status = status;
    this.isOutcomeUnknown = isOutcomeUnknown;
  }

  /** Whether the same request may succeed later. */
  get isTransient(): boolean {
    return this.status === 0 || this.status === 429 || this.status >= 500;
  }
}

export function asApiError(error: unknown): ApiError {
  return error instanceof ApiError ? error : new ApiError(error instanceof Error ? error.message : String(error), 0);
}

export interface SendOptions {
  readonly signal?: AbortSignal | undefined;
  /** Default: `apiBase`. */
  readonly baseUrl?: string;
  /** The response has no time limit. */
  readonly isStream?: boolean;
  /** Used instead of the tab's token. The request then outlives the identity, and a rejection is only its own error. */
  readonly token?: string;
}

export async function send(call: ApiCall, options: SendOptions = {}): Promise<Response> {
  const { baseUrl = apiBase.peek(), token: used = token.peek() } = options;
  const headers = { ...call.headers };
  if (used !== '') headers['Authorization'] = `Bearer ${used}`;
  if (consoleSession.peek() !== '') headers['Kvorum-Console-Session'] = consoleSession.peek();
  const signals = [options.signal ?? [], options.isStream ? [] : AbortSignal.timeout(timeoutMs)].flat();
  if (options.token === undefined) signals.push(identitySignal());
  const isWrite = call.method !== undefined;
  const response = await fetch(baseUrl + call.path + toQueryString(call.query), {
    method: call.method ?? 'GET',
    headers,
    body: call.body === undefined ? null : toUint8Array(call.body),
    signal: AbortSignal.any(signals),
    cache: 'no-store',
  }).catch(() => {
    throw new ApiError(`no response from ${new URL(baseUrl).host}`, 0, isWrite);
  });
  if (response.ok) return response;
  const { status } = response;
  // A proxy's own error has no problem document, and says nothing of the outcome.
  const problem = (await response.json().catch(() => ({}))) as { detail?: string; outcome?: string };
  const { detail = `the response has the status ${status}`, outcome } = problem;
  if (status === 401 && options.token === undefined && used === token.peek() && authRejection.peek() === undefined) {
    authRejection.value = describeRejection(used, detail);
    isSignInOpen.value = true;
    endIdentity();
  }
  throw new ApiError(detail, status, isWrite && (outcome === undefined ? status >= 500 : outcome !== 'none'));
}

function describeRejection(usedToken: string, detail: string): string {
  if (usedToken !== '') return `Your session has ended: ${detail}.`;
  if (config.peek().lendsToken) return `The token of kvorum console was rejected: ${detail}.`;
  return 'This cluster has access control.';
}

export async function fetchJson<T>(call: ApiCall, options?: SendOptions): Promise<T> {
  const response = await send(call, options);
  return (await response.json().catch(() => {
    throw new ApiError('the response was cut off', 0, call.method !== undefined);
  })) as T;
}

export function getJson<T>(path: string, query: Query = {}, signal?: AbortSignal): Promise<T> {
  return fetchJson<T>({ path, query }, { signal });
}

export function curlCommand(call: ApiCall): string {
  const origin = config.value.nodeOrigin ?? apiBase.value;
  const hasToken = token.value !== '' || config.value.lendsToken === true;
  return formatCurl(call, { origin, hasToken, isSecure: origin.startsWith('https:') });
}
