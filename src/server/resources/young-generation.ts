// Keeps V8's young generation at the size that it has on Node 20 and 22. From Node 24 on, V8 lets a semi-space
// grow to 64 MiB, and the young generation takes three times that, although nearly all of it is garbage.

import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';

/** A semi-space doubles when it grows, so this is between 8 MiB and the intended 16 MiB. */
const growingBytesMax = 12 * 1_048_576;
const firstAffectedV8 = 13;

/**
 * V8 reads `--max-semi-space-size` only at startup, but the growth factor each time it grows, so growth is
 * switched off while the size is reached. Affects the whole process, so call it only in a process dedicated to a
 * node. Any semi-space option in `nodeFlags` takes precedence.
 */
export function limitYoungGeneration(nodeFlags: readonly string[]): void {
  if (parseInt(process.versions.v8) < firstAffectedV8) return;
  if (nodeFlags.some((flag) => /--[\w-]*semi[-_]space/.test(flag))) return;
  let mayGrow = true;
  new PerformanceObserver(() => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    const isSmall = space === undefined || space.space_used_size + space.space_available_size < growingBytesMax;
    if (isSmall === mayGrow) return;
    mayGrow = isSmall;
    setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
  }).observe({ entryTypes: ['gc'] });
}
