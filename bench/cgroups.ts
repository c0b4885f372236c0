// Limits the resources of a benchmark's processes with cgroup v1.

import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onCleanup } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';

/** Creates a cgroup below that of this process, and returns the file through which a process joins it. */
export function createCgroup(controller: string, id: string, limits: Record<string, string>): string {
  const parent = new RegExp(`^\\d+:${controller}(?:,\\w+)?:(.*)`, 'm').exec(
    readFileSync('/proc/self/cgroup', 'utf8'),
  )?.[1];
  if (parent === undefined) throw new Error(`this benchmark needs the ${controller} controller of cgroup v1`);
  const path = join('/sys/fs/cgroup', controller, parent, `kvorum-bench-${process.pid}-${id}`);
  mkdirSync(path);
  // The kernel may still count a process that has just exited.
  onCleanup(() => until(() => (rmdirSync(path), true), `the removal of ${path}`));
  for (const [name, limit] of Object.entries(limits)) writeFileSync(join(path, `${controller}.${name}`), limit);
  return join(path, 'cgroup.procs');
}
