// The files of segments that the log has cut off, while they wait to become segments again. They still hold
// their old batches, under names that are no part of the log. Must never be relied on: whatever a crash
// leaves of them is removed at the next start.

import type { Clock, Disk, Done, Millis } from '../../base/env.js';

const spareEnding = '.spare';
/** When none has come or was taken for so long, all but one are removed: that one serves a light load. */
const unusedMs: Millis = 60_000;

/** The name that a segment has as a spare. No two get the same, so no rename ever replaces one. */
export function sparePath(segmentPath: string): string {
  return segmentPath.replace(/\.wal$/, spareEnding);
}

/** Removes the spares that an earlier process has left. */
export function removeSpares(disk: Disk, directory: string): void {
  for (const name of disk.listSync(directory)) {
    if (name.endsWith(spareEnding)) disk.removeSync(`${directory}/${name}`);
  }
}

export interface SparesOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly clock: Clock;
  /** A spare could not be removed. */
  readonly onFailure: (path: string, error: Error) => void;
}

export class Spares {
  private readonly options: SparesOptions;
  /** Bounded by the pool, which says which segments it wants. */
  private readonly kept: string[] = [];
  /** To be removed, one at a time: freeing the space of a file takes long. */
  private readonly surplus: string[] = [];
  private removing = false;
  /** When one came or was taken last. */
  private usedAtMs: Millis = 0;
  private closeDone: (() => void) | undefined;

  constructor(options: SparesOptions) {
    this.options = options;
  }

  /** How many can be taken. */
  get count(): number {
    return this.kept.length;
  }

  /** How many take room on the disk. */
  get fileCount(): number {
    return this.kept.length + this.surplus.length;
  }

  /** The name must be durable: else a crash could bring back the old one, for a file that was zeroed. */
  add(path: string): void {
    this.kept.push(path);
    this.usedAtMs = this.options.clock.nowMs();
  }

  /** The path of a spare, which is the caller's from now on; `undefined` when there is none. */
  take(): string | undefined {
    const path = this.kept.pop();
    this.usedAtMs = this.options.clock.nowMs();
    return path;
  }

  /** Removes the others in the background, and more where they are not used. */
  keepOnly(count: number): void {
    const isUnused = this.options.clock.nowMs() - this.usedAtMs >= unusedMs;
    this.surplus.push(...this.kept.splice(isUnused ? Math.min(count, 1) : count));
    this.removeNext();
  }

  /** Removes all; `done` comes, perhaps at once, when that is over. */
  close(done: () => void): void {
    this.closeDone = done;
    this.keepOnly(0);
  }

  private removeNext(): void {
    if (this.removing) return;
    const path = this.surplus[0];
    if (path === undefined) {
      const done = this.closeDone;
      this.closeDone = undefined;
      done?.();
      return;
    }
    const { disk, directory, onFailure } = this.options;
    const removed: Done = (error) => {
      this.removing = false;
      this.surplus.shift();
      if (error !== undefined) onFailure(path, error);
      this.removeNext();
    };
    this.removing = true;
    try {
      disk.removeSync(path, { mayFreeLater: true });
      // A file system may hold the space back until the removal is durable.
      disk.syncDirectory(directory, removed);
    } catch (error) {
      removed(error as Error);
    }
  }
}
