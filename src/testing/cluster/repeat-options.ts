// Prints the options that repeat a run. A cluster cannot see a test's failed assertions, so the clusters that took the
// real date are listed if the process ends with an error.

import { getCallSites } from 'node:util';

const listedClustersMax = 100;
/** By the line that created the cluster. */
const optionsBySite = new Map<string, string>();

export function formatRepeatOptions(seed: number, startMs: number): string {
  return `seed: ${seed}, startDate: new Date('${new Date(startMs).toISOString()}')`;
}

/** Must be called directly by `testCluster`, whose caller it names. */
export function printIfProcessFails(options: string): void {
  const site = getCallSites(3, { sourceMap: true })[2];
  if (optionsBySite.size === 0) process.on('exit', printIfFailed);
  const place = site === undefined ? 'an unknown line' : `${site.scriptName}:${site.lineNumber}`;
  optionsBySite.delete(place);
  optionsBySite.set(place, options);
  if (optionsBySite.size > listedClustersMax) optionsBySite.delete(optionsBySite.keys().next().value ?? '');
}

function printIfFailed(code: number): void {
  if (code === 0 && Number(process.exitCode ?? 0) === 0) return;
  for (const [place, options] of optionsBySite)
    process.stderr.write(`To repeat the last testCluster of ${place}, give it the options ${options}\n`);
}
