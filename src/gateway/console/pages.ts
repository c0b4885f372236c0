// Serves the files of the web console under /console. They hold no data, so they need no credentials. A file is
// read and compressed when it is first requested.

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { ApiRequest } from '../../base/http.js';
import type { BrowserPolicy } from '../http/browser.js';
import { readHeader } from '../http/headers.js';
import { errorReply, HttpError } from '../http/problem.js';
import { jsonReply, type Reply } from '../http/reply.js';

/** How the page was served. It reads this from `config.json`. */
export interface PageConfig {
  /** The node that serves the page. Absent if a local server does. */
  readonly nodeId?: string;
  /** The origin of the fault controls. Present only under `kvorum dev`. */
  readonly devOrigin?: string | undefined;
  /** The origin of a node, for curl commands, if a local server serves the page. */
  readonly nodeOrigin?: string;
  /** Requests need the session that the secret in the printed URL gives. */
  readonly needsSession?: boolean;
  /** The local server adds a token to requests, so curl commands need one. */
  readonly lendsToken?: boolean;
}

interface PageFile {
  readonly uncompressed: Uint8Array;
  readonly gzipped: Uint8Array;
  readonly etag: string;
}

/** The same directory from the sources and from the build. */
const assetDirectory = new URL('../../../dist/console/', import.meta.url);

const mediaTypes: ReadonlyMap<string, string> = new Map([
  ['index.html', 'text/html; charset=utf-8'],
  ['console.js', 'text/javascript; charset=utf-8'],
  ['console.css', 'text/css; charset=utf-8'],
  ['icon.svg', 'image/svg+xml'],
  ['licenses.txt', 'text/plain; charset=utf-8'],
]);

const acceptsGzipPattern = /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i;
const filesByName = new Map<string, Promise<PageFile>>();

export async function servePage(request: ApiRequest, rules: BrowserPolicy, config: PageConfig): Promise<Reply> {
  try {
    rules.checkHost(request);
    rules.checkOrigin(request, true);
    return await pageReply(request, config);
  } catch (error) {
    if (error instanceof HttpError) return errorReply(error);
    throw error;
  }
}

async function pageReply({ method, path, headers: given }: ApiRequest, config: PageConfig): Promise<Reply> {
  const name = /^\/(console\/?)?$/.test(path) ? 'index.html' : path.replace(/^\/console\//, '');
  const mediaType = mediaTypes.get(name);
  if (mediaType === undefined && name !== 'config.json')
    throw new HttpError(404, 'UNKNOWN_ROUTE', 'the console has no such page; open /console/');
  if (method !== 'GET' && method !== 'HEAD')
    throw new HttpError(405, 'INVALID_ARGUMENT', 'the console supports only GET and HEAD', {
      allow: 'GET, HEAD',
    });
  // The address is relative, so that it also works behind a proxy that adds a path.
  if (path === '/console') return { status: 308, headers: { location: 'console/' } };
  if (path === '/') return { status: 307, headers: { location: 'console/' } };
  if (mediaType === undefined) return jsonReply(config);
  const { uncompressed, gzipped, etag } = await loadPageFile(name);
  const { devOrigin, nodeId } = config;
  // The controls get another port when `kvorum dev` is restarted under an open page.
  const controls = devOrigin === undefined || nodeId === undefined ? '' : "; connect-src 'self' http://127.0.0.1:*";
  const headers = {
    'content-type': mediaType,
    'content-security-policy': `default-src 'self'; frame-ancestors 'none'${controls}`,
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'no-referrer',
    'cache-control': 'no-cache',
    vary: 'Accept-Encoding',
    etag,
  };
  if (given['if-none-match'] === etag) return { status: 304, headers };
  if (!acceptsGzipPattern.test(readHeader(given, 'accept-encoding') ?? ''))
    return { status: 200, headers, body: uncompressed };
  return { status: 200, headers: { ...headers, 'content-encoding': 'gzip' }, body: gzipped };
}

async function loadPageFile(name: string): Promise<PageFile> {
  const file = filesByName.get(name) ?? readPageFile(name);
  filesByName.set(name, file);
  try {
    return await file;
  } catch (error) {
    filesByName.delete(name);
    const { code } = error as NodeJS.ErrnoException;
    throw new HttpError(503, 'UNAVAILABLE', `cannot read dist/console/${name} (${code}); run npm run build`);
  }
}

async function readPageFile(name: string): Promise<PageFile> {
  const uncompressed = await readFile(new URL(name, assetDirectory));
  const etag = `W/"${createHash('sha256').update(uncompressed).digest('base64url').slice(0, 22)}"`;
  return { uncompressed, gzipped: await promisify(gzip)(uncompressed, { level: 9 }), etag };
}
