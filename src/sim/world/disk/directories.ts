// The directory tree of the virtual disk. Creating, renaming and removing become durable only when the
// directory is synced; until then a power loss keeps a prefix or any subset of those changes. A rename within
// one directory is atomic. Paths are relative and use `/`; the root is ''.

import { assertNever } from '../../../base/assert.js';
import { KvorumError } from '../../../base/errors.js';
import type { HashRng } from '../hash-rng.js';
import { defaultWriteAtomicity, type WriteAtomicity, VirtualFile } from './file.js';

/** A file or a directory. */
type FileOrDirectory = VirtualFile | Directory;

interface DirectoryChange {
  readonly addedEntries: readonly (readonly [name: string, node: FileOrDirectory])[];
  readonly removedNames: readonly string[];
}

/** Which unsynced directory changes survive a power loss. */
export type SurvivingDirEntries = 'none' | 'prefix' | 'subset' | 'all';

class Directory {
  readonly currentEntries = new Map<string, FileOrDirectory>();
  readonly durableEntries = new Map<string, FileOrDirectory>();
  /** Changes in `currentEntries` that are not in `durableEntries`, oldest first. */
  private pendingChanges: DirectoryChange[] = [];
  /** The number of changes that have left `pendingChanges` since the directory was created. */
  private syncedOrLostChangeCount = 0;

  applyChange(change: DirectoryChange): void {
    applyToEntries(change, this.currentEntries);
    this.pendingChanges.push(change);
  }

  totalChangeCount(): number {
    return this.syncedOrLostChangeCount + this.pendingChanges.length;
  }

  syncUpTo(mark: number): void {
    const covered = this.pendingChanges.splice(0, Math.max(0, mark - this.syncedOrLostChangeCount));
    this.syncedOrLostChangeCount += covered.length;
    for (const change of covered) applyToEntries(change, this.durableEntries);
  }

  copy(): Directory {
    const copy = new Directory();
    for (const [name, node] of this.currentEntries) {
      const nodeCopy = node.copy();
      copy.currentEntries.set(name, nodeCopy);
      copy.durableEntries.set(name, nodeCopy);
    }
    return copy;
  }

  losePower(fate: SurvivingDirEntries, rng: HashRng): void {
    for (const change of this.survivingChanges(fate, rng)) applyToEntries(change, this.durableEntries);
    this.syncedOrLostChangeCount += this.pendingChanges.length;
    this.pendingChanges = [];
    this.currentEntries.clear();
    for (const [name, node] of this.durableEntries) this.currentEntries.set(name, node);
  }

  private survivingChanges(fate: SurvivingDirEntries, rng: HashRng): readonly DirectoryChange[] {
    const { pendingChanges } = this;
    switch (fate) {
      case 'all':
        return pendingChanges;
      case 'none':
        return [];
      case 'prefix':
        return pendingChanges.slice(0, rng.integer(0, pendingChanges.length));
      case 'subset':
        return pendingChanges.filter(() => rng.chance(0.5));
      default:
        return assertNever(fate);
    }
  }
}

export class VirtualDirectories {
  private readonly root: Directory;
  private readonly writeAtomicity: WriteAtomicity;
  private nextOrdinal = 1;

  constructor(writeAtomicity: WriteAtomicity = defaultWriteAtomicity, root = new Directory()) {
    this.writeAtomicity = writeAtomicity;
    this.root = root;
  }

  /** Returns a copy of the current directory tree, in which everything is durable. */
  copy(): VirtualDirectories {
    const copy = new VirtualDirectories(this.writeAtomicity, this.root.copy());
    copy.nextOrdinal = this.nextOrdinal;
    return copy;
  }

  /** The file at `path`; `undefined` if it is missing or a directory. */
  file(path: string): VirtualFile | undefined {
    const node = this.findNode(path);
    return node instanceof VirtualFile ? node : undefined;
  }

  exists(path: string): boolean {
    return this.findNode(path) !== undefined;
  }

  list(directory: string): string[] {
    const dir = this.findNode(directory);
    return dir instanceof Directory ? [...dir.currentEntries.keys()].sort() : [];
  }

  create(path: string): VirtualFile {
    if (this.exists(path)) throw diskError('EEXIST', 'create', path);
    const { directory: dir, name } = this.resolveParent(path);
    const file = new VirtualFile(this.nextOrdinal++, this.writeAtomicity);
    dir.applyChange({ addedEntries: [[name, file]], removedNames: [] });
    return file;
  }

  makeDirectory(path: string): void {
    if (this.findNode(path) instanceof Directory) return;
    if (this.exists(path)) throw diskError('EEXIST', 'mkdir', path);
    const { directory: dir, name } = this.resolveParent(path);
    dir.applyChange({ addedEntries: [[name, new Directory()]], removedNames: [] });
  }

  rename(from: string, to: string): void {
    const node = this.findNode(from);
    if (node === undefined) throw diskError('ENOENT', 'rename', from);
    const source = this.resolveParent(from);
    const target = this.resolveParent(to);
    if (source.directory === target.directory) {
      source.directory.applyChange({ addedEntries: [[target.name, node]], removedNames: [source.name] });
      return;
    }
    target.directory.applyChange({ addedEntries: [[target.name, node]], removedNames: [] });
    source.directory.applyChange({ addedEntries: [], removedNames: [source.name] });
  }

  remove(path: string): void {
    if (!this.exists(path)) throw diskError('ENOENT', 'unlink', path);
    const { directory: dir, name } = this.resolveParent(path);
    dir.applyChange({ addedEntries: [], removedNames: [name] });
  }

  /** A mark for `syncUpTo` that covers all changes to the directory so far. */
  totalChangeCount(directory: string): number {
    return this.findDirectory(directory).totalChangeCount();
  }

  /** Makes the directory's changes before `mark` durable. */
  syncUpTo(directory: string, mark: number): void {
    this.findDirectory(directory).syncUpTo(mark);
  }

  losePower(fate: SurvivingDirEntries, rng: HashRng): void {
    const visit = (dir: Directory): void => {
      dir.losePower(fate, rng);
      for (const node of dir.currentEntries.values()) if (node instanceof Directory) visit(node);
    };
    visit(this.root);
  }

  /** Every file that has a current or durable directory entry. */
  files(): VirtualFile[] {
    const found = new Set<VirtualFile>();
    const visit = (dir: Directory): void => {
      for (const node of [...dir.currentEntries.values(), ...dir.durableEntries.values()]) {
        if (node instanceof Directory) visit(node);
        else found.add(node);
      }
    };
    visit(this.root);
    return [...found].sort((a, b) => a.ordinal - b.ordinal);
  }

  private findNode(path: string): FileOrDirectory | undefined {
    let node: FileOrDirectory | undefined = this.root;
    for (const name of splitPath(path)) {
      if (!(node instanceof Directory)) return undefined;
      node = node.currentEntries.get(name);
    }
    return node;
  }

  private findDirectory(path: string): Directory {
    const node = this.findNode(path);
    if (!(node instanceof Directory)) throw diskError('ENOENT', 'open directory', path);
    return node;
  }

  private resolveParent(path: string): { directory: Directory; name: string } {
    const names = splitPath(path);
    const name = names.pop();
    if (name === undefined) throw diskError('EINVAL', 'use as a file', path);
    return { directory: this.findDirectory(names.join('/')), name };
  }
}

/** The error of a failed file operation, as the real disk gives it. */
export function diskError(errno: string, action: string, path: string): KvorumError {
  return new KvorumError('DISK', `cannot ${action} ${path}: ${errno}`, { details: { errno, path } });
}

function splitPath(path: string): string[] {
  return path.split('/').filter((name) => name !== '' && name !== '.');
}

function applyToEntries(change: DirectoryChange, names: Map<string, FileOrDirectory>): void {
  for (const name of change.removedNames) names.delete(name);
  for (const [name, node] of change.addedEntries) names.set(name, node);
}
