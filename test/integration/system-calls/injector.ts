// Builds and controls fail-call.c, which fails one system call of the processes that preload it.

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';

const { EMFILE, EIO, ENOMEM } = constants.errno;

/** `kind` is the number in fail-call.c. */
export const faults = {
  open: { kind: 1, error: EMFILE, shortageMs: 0 },
  shortage: { kind: 1, error: EMFILE, shortageMs: 300 },
  read: { kind: 2, error: EIO, shortageMs: 0 },
  mmap: { kind: 3, error: ENOMEM, shortageMs: 0 },
  write: { kind: 4, error: EIO, shortageMs: 0 },
  fsync: { kind: 5, error: EIO, shortageMs: 0 },
  rename: { kind: 6, error: EIO, shortageMs: 0 },
} as const;

export type FaultName = keyof typeof faults;

export interface Point {
  /** `none` only counts the calls. */
  readonly fault: FaultName | 'none';
  /** Which call fails, from 1. */
  readonly nth: number;
  /** Counts only the calls on paths that contain this. */
  readonly pathPart?: string;
}

/** The layout of `control` in fail-call.c. */
const offsets = { counts: 16, directory: 44, part: 300, failedPath: 364, end: 620 };
const countAll = { kind: 7, error: 0, shortageMs: 0 };

/** Returns the path of the library. */
export function buildLibrary(compiler: string, directory: string): string {
  const library = join(directory, 'fail-call.so');
  const source = fileURLToPath(new URL('fail-call.c', import.meta.url));
  execFileSync(compiler, ['-shared', '-fPIC', '-o', library, source, '-ldl']);
  return library;
}

export class Injector {
  /** Makes a process preload the library. io_uring would bypass it. */
  readonly environment: Readonly<Record<string, string>>;
  private readonly control: string;

  private readonly directory: string;

  /** Fails calls on paths that begin with `directory`. A trailing slash spares its siblings. */
  constructor(library: string, directory: string) {
    this.directory = directory;
    this.control = `${resolve(directory)}.control`;
    writeFileSync(this.control, Buffer.alloc(offsets.end));
    this.environment = { LD_PRELOAD: library, FAIL_CALL_CONTROL: this.control, UV_USE_IO_URING: '0' };
  }

  arm({ fault, nth, pathPart = '' }: Point): void {
    const { kind, error, shortageMs } = fault === 'none' ? countAll : faults[fault];
    const bytes = Buffer.alloc(offsets.end);
    bytes.set(new Uint8Array(Int32Array.of(0, error, nth, shortageMs).buffer));
    bytes.write(this.directory, offsets.directory);
    bytes.write(pathPart, offsets.part);
    // The kind comes last, so that no call sees half of the settings.
    writeFileSync(this.control, bytes, { flag: 'r+' });
    writeFileSync(this.control, Int32Array.of(kind), { flag: 'r+' });
  }

  /** How many calls each fault could have failed. Requires the fault `none`. */
  get callCounts(): Record<FaultName, number> {
    const bytes = readFileSync(this.control);
    const counts = Object.entries(faults).map(([name, { kind }]) => [
      name,
      bytes.readInt32LE(offsets.counts + 4 * kind),
    ]);
    return Object.fromEntries(counts) as Record<FaultName, number>;
  }

  /** The path of the call that failed, relative to the directory, if one has. */
  get failedPath(): string | undefined {
    const [path = ''] = readFileSync(this.control).toString('utf8', offsets.failedPath).split('\0');
    return path === '' ? undefined : relative(this.directory, path);
  }
}
