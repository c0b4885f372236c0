// Holds spares: old WAL segment files that wait to be recycled. Spares still contain their old batches, under
// names that are not part of the log. They are never trusted: any that a crash leaves are removed at the next
// start.

import type { Clock, Disk, DoneCallback, Millis } from '../../base/env.js';

const spareSuffix = '.spare';
/** If no spare is added or taken for this long, all but one are removed. One is enough for a light load. */
const trimAfterIdleMs: Millis = 60_000;

/** A segment's name as a spare. Names are unique, so a rename never overwrites another spare. */
export function sparePath(segmentPath: string): string {
  return segmentPath.replace(/\.wal$/, spareSuffix);
}

/** Removes the spares that an earlier process has left. */
export function removeSpares(disk: Disk, directory: string): void {
  for (const name of disk.listSync(directory)) {
    if (name.endsWith(spareSuffix)) disk.removeSync(`${directory}/${name}`);
  }
}

export interface SpareSegmentsOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly clock: Clock;
  /** A spare could not be removed. */
  readonly onFailure: (path: string, error: Error) => void;
}

export class SpareSegments {
  private readonly options: SpareSegmentsOptions;
  /** Bounded by the pool, which decides which segments to keep. */
  private readonly reusablePaths: string[] = [];
  /** Spares waiting for removal. They are removed one at a time, because freeing a file's space is slow. */
  private readonly surplusPaths: string[] = [];
  private isRemoving = false;
  /** When a spare was last added or taken. */
  private lastUsedMs: Millis = 0;
  private onClosed: (() => void) | undefined;

  constructor(options: SpareSegmentsOptions) {
    this.options = options;
  }

  /** The number of spares available. */
  get count(): number {
    return this.reusablePaths.length;
  }

  /** The number of spares that occupy disk space. */
  get fileCount(): number {
    return this.reusablePaths.length + this.surplusPaths.length;
  }

  /**
   * The segment's rename to `path` must already be durable. Otherwise a crash could restore the segment's
   * name for a zeroed file.
   */
  add(path: string): void {
    this.reusablePaths.push(path);
    this.lastUsedMs = this.options.clock.nowMs();
  }

  /** Hands a spare's path to the caller, or returns `undefined` if there is none. */
  take(): string | undefined {
    const path = this.reusablePaths.pop();
    this.lastUsedMs = this.options.clock.nowMs();
    return path;
  }

  /** Removes all but `count` spares in the background, keeping at most one if they are idle. */
  keepOnly(count: number): void {
    const isUnused = this.options.clock.nowMs() - this.lastUsedMs >= trimAfterIdleMs;
    this.surplusPaths.push(...this.reusablePaths.splice(isUnused ? Math.min(count, 1) : count));
    this.removeNext();
  }

  /** Removes all spares, then calls `done`, possibly synchronously. */
  close(done: () => void): void {
    this.onClosed = done;
    this.keepOnly(0);
  }

  private removeNext(): void {
    if (this.isRemoving) return;
    const path = this.surplusPaths[0];
    if (path === undefined) {
      const done = this.onClosed;
      this.onClosed = undefined;
      done?.();
      return;
    }
    const { disk, directory, onFailure } = this.options;
    const removed: DoneCallback = (error) => {
      this.isRemoving = false;
      this.surplusPaths.shift();
      if (error !== undefined) onFailure(path, error);
      this.removeNext();
    };
    this.isRemoving = true;
    try {
      disk.removeSync(path, { mayFreeLater: true });
      // A file system may hold the space back until the removal is durable.
      disk.syncDirectory(directory, removed);
    } catch (error) {
      removed(error as Error);
    }
  }
}
