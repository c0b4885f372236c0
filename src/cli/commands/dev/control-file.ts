// The file in which a running `kvorum dev` records how `kvorum fault` reaches its fault controls. With it, the
// controls can be found while every node is down, and used on a cluster with TLS.

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export interface DevControlEndpoint {
  readonly origin: string;
  /** The console session that a cluster with TLS requires. */
  readonly session?: string | undefined;
}

export interface DevControlFile extends DevControlEndpoint {
  /** The `kvorum dev` process. The file outlives it after a SIGKILL, and another may then get its port. */
  readonly pid: number;
  readonly endpoints: readonly string[];
}

export const controlFileName = 'dev-controls.json';
export const defaultDevDirectory = join('.kvorum', 'dev');

export function writeControlFile(directory: string, content: DevControlFile): void {
  // The mode applies only to a new file.
  removeControlFile(directory);
  writeFileSync(join(directory, controlFileName), `${JSON.stringify(content)}\n`, { mode: 0o600 });
}

export function removeControlFile(directory: string): void {
  rmSync(join(directory, controlFileName), { force: true });
}

/** Returns `undefined` if the file is missing or was not written by `kvorum dev`. */
export function readControlFile(directory: string): DevControlFile | undefined {
  try {
    const content = JSON.parse(readFileSync(join(directory, controlFileName), 'utf8')) as DevControlFile;
    return isLocalOrigin(content.origin) && Array.isArray(content.endpoints) ? content : undefined;
  } catch {
    return undefined;
  }
}

/** `kvorum dev` serves its controls only on loopback. */
export function isLocalOrigin(origin: unknown): origin is string {
  return typeof origin === 'string' && /^http:\/\/127\.0\.0\.1:\d{1,5}$/.test(origin);
}
