// Starts examples/shop, and reads the output of its audit.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './doc-examples.js';
import { onCleanup, startProgram, temporaryDirectory } from './processes.js';

export const script = 'examples/shop/shop.js';
export const opened = /KVORUM_ENDPOINTS=(\S+)\n/;

export function startShop(flags: readonly string[], chaosFlags: readonly string[] = []) {
  const out = join(temporaryDirectory(), 'out');
  const shop = startProgram(process.execPath, [script, ...flags, '--', '--out', out, ...chaosFlags], { cwd: root });
  // The script passes SIGTERM on to `kvorum chaos`.
  onCleanup(() => shop.child.kill() && shop.result);
  return { ...shop, out };
}

export const auditOutput = (out: string): string => readFileSync(join(out, 'logs', 'check.log'), 'utf8');
