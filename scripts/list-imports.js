// Prints the given source files and all that they load at run time, one path per line. `.ci/inputs.sh` uses it before
// any dependency is installed.

import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';

const typeImport = /^(?:import|export) type [^;]+;/gm;
/** Matches static and dynamic imports, and the URL of a worker. */
const relativeModule = /'(\.\.?\/[^']+)\.js'/g;

const files = new Set(process.argv.slice(2));
for (const file of files) {
  for (const [, stem] of readFileSync(file, 'utf8').replace(typeImport, '').matchAll(relativeModule)) {
    const path = posix.join(posix.dirname(file), `${stem}.ts`);
    if (existsSync(path)) files.add(path);
  }
}
console.log([...files].sort().join('\n'));
