// The last step of the build. Deletes the declaration files that no entry point of the package imports (more
// than half of them), and the empty JavaScript files of type-only modules. It also removes the private members from the other
// declarations, and makes the members under the package's own symbols optional. Both would make a class of one installed
// version incompatible with that of another.

import { readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const root = join(import.meta.dirname, '..');
const { exports: entries } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** The paths of the package's own modules that a file imports, without their extension. */
function importsOf(file) {
  const found = readFileSync(file, 'utf8').matchAll(/\b(?:from|import)\b[\s(]*['"](\.[^'"]+)\.js['"]/g);
  return [...found].map(([, name]) => join(dirname(file), name));
}

const needed = new Set();
const follow = (file) => {
  if (needed.has(file)) return;
  needed.add(file);
  for (const path of importsOf(file)) follow(`${path}.d.ts`);
};
for (const { types } of Object.values(entries)) if (types !== undefined) follow(join(root, types));

const dist = join(root, 'dist');
const files = readdirSync(dist, { recursive: true }).map((name) => join(dist, name));
for (const file of files) if (file.endsWith('.d.ts') && !needed.has(file)) rmSync(file);

const privateMemberPattern = /^ +(?:#private|private (?!constructor)[^;\n]*);\n/gm;
/** The doc comment of a removed member would otherwise describe the next one. */
const documentedPattern = new RegExp(String.raw`^ +/\*\*(?:(?!\*/)[^])*\*/\n(?=${privateMemberPattern.source})`, 'gm');
const ownSymbolMethodPattern = /^ +\[\w+\](?=\()/gm;
for (const file of needed) {
  const text = readFileSync(file, 'utf8').replace(documentedPattern, '').replace(privateMemberPattern, '');
  writeFileSync(file, text.replace(ownSymbolMethodPattern, '$&?'));
}

const code = files.filter((file) => file.endsWith('.js'));
const loaded = new Set(code.flatMap(importsOf).map((path) => `${path}.js`));
for (const file of code) {
  if (!loaded.has(file) && readFileSync(file, 'utf8').trim() === 'export {};') rmSync(file);
}
