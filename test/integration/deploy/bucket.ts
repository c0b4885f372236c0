// An S3 bucket on loopback: `rclone serve s3` over a directory, behind a proxy that can make requests fail.

import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as httpRequest, type IncomingMessage, type ServerResponse } from 'node:http';
import { dirname, join, relative } from 'node:path';
import { onCleanup, startProgram, temporaryDirectory, untilPrints } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';

type Operation = 'upload' | 'download' | 'rename' | 'list' | 'delete' | 'stat';

/**
 * `hang` forwards only the beginning of the request, `corrupt` alters a byte of the response, and `empty` responds
 * with an empty listing. With `file`, requests for other files succeed.
 */
export type Fault = readonly [operation: Operation, effect: 'deny' | 'hang' | 'corrupt' | 'empty', file?: string];

const accessKey = 'test-access-key';
const secretKey = 'test-secret-key';
/** The server holds the first 100 KiB of an upload in memory, and then begins to write the file. */
const hangAfterBytes = 150_000;

function operationOf({ method, url = '', headers }: IncomingMessage): Operation {
  if (method === 'PUT') return headers['x-amz-copy-source'] === undefined ? 'upload' : 'rename';
  if (method === 'GET') return url.includes('prefix=') ? 'list' : 'download';
  return method === 'DELETE' ? 'delete' : 'stat';
}

/** The directory `shop` of the bucket `backups`. */
export class Bucket {
  fault: Fault | undefined;
  private readonly root = temporaryDirectory();
  private hasRenamed = false;
  private serverPort = 0;
  private proxyPort = 0;

  /** A configuration with the remote `offsite`. It has static keys, so rclone looks up no other credentials. */
  get rcloneConfig(): string {
    const lines = ['[offsite]', 'type = s3', 'provider = Rclone', `endpoint = http://127.0.0.1:${this.proxyPort}`];
    const keys = ['env_auth = false', `access_key_id = ${accessKey}`, `secret_access_key = ${secretKey}`];
    return [...lines, ...keys, 'no_check_bucket = true', 'use_multipart_uploads = false', ''].join('\n');
  }

  private get directory(): string {
    return join(this.root, 'backups/shop');
  }

  async start(rclone: string): Promise<void> {
    [this.serverPort = 0, this.proxyPort = 0] = await freePorts(2);
    mkdirSync(dirname(this.directory));
    const address = `--addr=127.0.0.1:${this.serverPort}`;
    // Tests change the directory themselves, so the server must not cache it.
    const flags = [address, `--auth-key=${accessKey},${secretKey}`, '--dir-cache-time=0s', '--config='];
    await untilPrints(startProgram(rclone, ['serve', 's3', ...flags, this.root]), /Starting s3 server/);
    const proxy = createServer((request, response) => this.forward(request, response));
    onCleanup(() => proxy.close().closeAllConnections());
    await once(proxy.listen(this.proxyPort, '127.0.0.1'), 'listening');
  }

  /** The paths of all files, sorted. */
  files(): string[] {
    if (!existsSync(this.directory)) return [];
    return readdirSync(this.directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => relative(this.directory, join(parentPath, name)))
      .sort();
  }

  add(paths: readonly string[]): void {
    for (const path of paths) {
      mkdirSync(dirname(join(this.directory, path)), { recursive: true });
      writeFileSync(join(this.directory, path), 'earlier content');
    }
  }

  reset(): void {
    this.fault = undefined;
    this.hasRenamed = false;
    rmSync(this.directory, { recursive: true, force: true });
  }

  private forward(request: IncomingMessage, response: ServerResponse): void {
    const [operation, chosenEffect, file = ''] = this.fault ?? [];
    this.hasRenamed ||= operationOf(request) === 'rename';
    // Earlier steps list the directory too, so a listing fails only after the rename.
    const isAffected = operation === operationOf(request) && (operation !== 'list' || this.hasRenamed);
    const effect = isAffected && request.url?.includes(file) ? chosenEffect : undefined;
    if (effect === 'deny' || effect === 'empty') {
      const [status, body] = effect === 'deny' ? [403, ''] : [200, '<ListBucketResult></ListBucketResult>'];
      request.resume().on('end', () => response.writeHead(status).end(body));
      return;
    }
    // The headers stay as they are, because they are signed.
    const { method, url: path, headers } = request;
    const upstream = httpRequest({ host: '127.0.0.1', port: this.serverPort, method, path, headers, agent: false });
    upstream.on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
    upstream.on('response', (result) => {
      response.writeHead(result.statusCode ?? 502, result.headers);
      if (effect === 'corrupt') result.once('data', (chunk: Buffer) => chunk.writeUInt8(chunk.readUInt8(0) ^ 1, 0));
      result.pipe(response);
    });
    if (effect !== 'hang') return void request.pipe(upstream);
    let forwardedBytes = 0;
    request.on('data', (chunk: Buffer) => {
      if (forwardedBytes >= hangAfterBytes) return;
      forwardedBytes += chunk.length;
      upstream.write(chunk);
    });
  }
}
