// Loads the kit of the previous release over today's client, so that its workers can run in a test cluster's virtual time.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Kit } from './world.js';

const root = fileURLToPath(new URL('../../../..', import.meta.url));

/** What the kit of 0.9.0 needs on today's client. None of it changes what the kit stores. */
const adaptations = [
  ['common/forwarding-scope.ts', /^.*warnOfCallbacks.*$/gm, ''],
  ['task/queue/notifications.ts', 'filter: wanted.filter', '...(wanted.filter && { filter: wanted.filter })'],
  ['common/pages.ts', /(?<=bytes \+= )entry.value.length/, '(range.keysOnly ? 0 : entry.value.length)'],
  ['common/pages.ts', '!isFullPage(page, limit)', 'page.length < limit && bytes < pageBytesMax'],
] as const;

export async function loadKitOf<Module = Kit>(commit: string, file = 'task/task.ts'): Promise<Module> {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-kit-'));
  try {
    const archive = execFileSync('git', ['archive', commit, 'src/kit'], { cwd: root, maxBuffer: 2 ** 28 });
    execFileSync('tar', ['-x'], { cwd: directory, input: archive });
    for (const [path, before, after] of adaptations) {
      const source = join(directory, 'src/kit', path);
      writeFileSync(source, readFileSync(source, 'utf8').replace(before, after));
    }
    for (const path of ['src/base', 'src/client', 'node_modules']) symlinkSync(join(root, path), join(directory, path));
    return (await import(join(directory, 'src/kit', file))) as Module;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
