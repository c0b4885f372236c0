// Describes a request to the HTTP API, and writes it as a curl command for a POSIX shell.

import { singleQuote } from '../../base/shell.js';
import { toEditableText, encodeUtf8, percentEncode, type ByteString } from './bytes.js';

export type Query = Readonly<Record<string, ByteString | readonly ByteString[] | number | undefined>>;

export interface ApiCall {
  /** Default: GET. */
  readonly method?: 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
  readonly query?: Query;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: ByteString;
}

export function buildJsonCall(method: 'PUT' | 'POST', path: string, json: unknown): ApiCall {
  return {
    method,
    path,
    headers: { 'Content-Type': 'application/json' },
    body: encodeUtf8(JSON.stringify(json)),
  };
}

/** Starts with `?`, or is empty. An array repeats its parameter. */
export function toQueryString(query: Query = {}): string {
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [value].flat().map((item) => `${name}=${percentEncode(String(item))}`),
  );
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`;
}

export interface CurlTarget {
  readonly origin: string;
  readonly hasToken: boolean;
  readonly isSecure: boolean;
}

/**
 * A cluster with TLS need not have a private CA or client certificates, and curl rejects an empty file name. Each
 * option therefore vanishes if its variable is not set. zsh does not split an expansion, so each holds one word.
 */
const curlTlsFlags = Object.entries({ cacert: 'KVORUM_CA', cert: 'KVORUM_CERT', key: 'KVORUM_CERT_KEY' }).map(
  ([option, variable]) => `\${${variable}:+--${option}} \${${variable}:+"$${variable}"}`,
);

/** Credentials appear only as the environment variables of the command line. */
export function formatCurl({ method, path, query, headers = {}, body }: ApiCall, target: CurlTarget): string {
  const text = body === undefined ? undefined : toEditableText(body);
  // A pipe has no limit on its length, and curl would take a leading @ for a file name.
  const input = text === undefined ? `${btoa(body ?? '')} | base64 -d` : singleQuote(text);
  return [
    ...(body === undefined ? [] : [`printf %s ${input} |`]),
    'curl -sS',
    ...(method === undefined ? [] : [`-X ${method}`]),
    ...(target.isSecure ? curlTlsFlags : []),
    ...(target.hasToken ? ['-H "Authorization: Bearer $KVORUM_TOKEN"'] : []),
    ...Object.entries(headers).map(([name, value]) => `-H ${singleQuote(`${name}: ${value}`)}`),
    ...(body === undefined ? [] : ['--data-binary @-']),
    singleQuote(target.origin + path + toQueryString(query)),
  ].join(' ');
}
