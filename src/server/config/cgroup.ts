// Reads the memory limit that Linux control groups (v1 or v2) impose on this process.
// `process.constrainedMemory()` is not used, because it misses a limit on an ancestor, such as a systemd slice.

import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { hasProcFiles } from '../../base/platform.js';

/** Returns the text of a file, or an empty string if it cannot be read. */
export type ReadText = (path: string) => string;

interface CgroupHierarchy {
  /** Tests the controllers of a line in /proc/self/cgroup. */
  hasControllers(controllers: readonly string[]): boolean;
  isMount(type: string, options: readonly string[]): boolean;
  readonly limitFiles: readonly string[];
}

const hierarchies: readonly CgroupHierarchy[] = [
  {
    hasControllers: (controllers) => controllers.includes('memory'),
    isMount: (type, options) => type === 'cgroup' && options.includes('memory'),
    limitFiles: ['memory.limit_in_bytes'],
  },
  {
    hasControllers: ([first]) => first === '',
    isMount: (type) => type === 'cgroup2',
    // Above memory.high the kernel throttles the process, which delays heartbeats.
    limitFiles: ['memory.max', 'memory.high'],
  },
];

/** The lowest limit of the process's cgroup and its visible ancestors, in bytes; `Infinity` if there is none. */
export function readCgroupMemoryLimit(read: ReadText = readText): number {
  const groups = read('/proc/self/cgroup').split('\n');
  const mounts = read('/proc/self/mountinfo').split('\n');
  const limits = hierarchies
    .flatMap((hierarchy) => limitFilePaths(hierarchy, groups, mounts))
    .map((path) => Number(read(path)))
    // "No limit" is `max` in v2, and a number near 2^63 in v1.
    .filter((bytes) => Number.isSafeInteger(bytes) && bytes > 0);
  return Math.min(...limits);
}

function limitFilePaths(hierarchy: CgroupHierarchy, groups: readonly string[], mounts: readonly string[]): string[] {
  const group = groups
    .map((line) => /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [])
    .find(([, controllers]) => controllers !== undefined && hierarchy.hasControllers(controllers.split(',')));
  const groupPath = group?.[2];
  if (groupPath === undefined) return [];
  return mounts.flatMap((line) => {
    // The fields are described in proc_pid_mountinfo(5).
    const [, root = '', mountPoint = '', type = '', options = ''] =
      /^\S+ \S+ \S+ (\S+) (\S+) .* - (\S+) \S* (\S+)$/.exec(line) ?? [];
    if (!hierarchy.isMount(type, options.split(','))) return [];
    // A container without a cgroup namespace sees its full path, but only its own subtree is mounted.
    const names = posix.relative(unescapeField(root), groupPath).split('/');
    if (names[0] === '..') return [];
    const directories = [[], ...names.map((_, index) => names.slice(0, index + 1))];
    return directories.flatMap((directory) =>
      hierarchy.limitFiles.map((file) => posix.join(unescapeField(mountPoint), ...directory, file)),
    );
  });
}

/** The kernel writes spaces and backslashes in mountinfo as octal escapes. */
function unescapeField(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(parseInt(octal, 8)));
}

function readText(path: string): string {
  if (!hasProcFiles) return '';
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // The controller is not enabled at this level.
    return '';
  }
}
