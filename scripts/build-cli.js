// Bundles the compiled CLI from dist into dist/bundle, for bin/kvorum.js. Node takes about ten times its own
// startup time to load the hundreds of ES modules that a command needs, and a fraction of that for one CommonJS
// file. The libraries are not affected: applications import the modules in dist.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isAbsolute, join, relative, sep } from 'node:path';
import { build } from 'rolldown';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const target = join(dist, 'bundle');
const main = join(dist, 'cli/main.js');

const isPackage = (name) => !name.startsWith('.') && !isAbsolute(name);
/** Every command needs these ES modules, and loading them as such would make it a sixth slower. */
const isInlinedEverywhere = (name) => /^(commander$|@exodus\/bytes\/)/.test(name);
/** A native addon is found relative to its package, so it cannot be inlined. */
const isBuiltinOrAddon = (name) => /^(node:|(classic-)?level$|msgpackr-extract$)/.test(name);

/** `import.meta.url` stays the URL of the module in dist, so that workers, pages and package.json are found. */
const originalUrls = {
  name: 'original-urls',
  transform: {
    filter: { code: 'import.meta.url' },
    handler(code, id) {
      const path = JSON.stringify(relative(target, id).replaceAll(sep, '/'));
      return code.replaceAll('import.meta.url', `new URL(${path}, __bundleUrl).href`);
    },
  },
};

/**
 * Turns imports of external modules into `require` calls. The bundler would move the imports to the top of the
 * bundle, where every command would load LevelDB and HTTP/2. It relies on tsc's layout of one import per line.
 */
function externalsInPlace(external) {
  return {
    name: 'externals-in-place',
    transform(code, id) {
      if (!id.startsWith(dist)) return null;
      return code.replace(/^import (?:\* as )?(.+) from '(.+)';$/gm, (line, names, from) =>
        external(from) ? `const ${names.replaceAll(' as ', ': ')} = require('${from}');` : line,
      );
    },
  };
}

/** Imports one command group of cli/main.js statically, which loads faster, and leaves out the others. */
function onlyGroup(group) {
  return {
    name: 'only-group',
    transform(code, id) {
      if (id !== main) return null;
      const replace = (_call, name) => (name === group ? 'group' : 'undefined');
      return `import * as group from '${group}';\n${code.replace(/\bimport\('(.+?)'\)/g, replace)}`;
    },
  };
}

function bundle(plugins, external) {
  return build({
    input: main,
    cwd: root,
    platform: 'node',
    external,
    plugins: [originalUrls, externalsInPlace(external), ...plugins],
    // ws would search the disk for two optional native addons at every start.
    transform: { define: { 'process.env.WS_NO_BUFFER_UTIL': '1', 'process.env.WS_NO_UTF_8_VALIDATE': '1' } },
    // Warnings fail the build, so the warning about a slow build would fail it on a busy machine.
    checks: { bundlerTimings: false },
    onLog: (level, log, report) => report(level === 'warn' ? 'error' : level, log),
    write: false,
    output: {
      format: 'cjs',
      strict: true,
      codeSplitting: false,
      // A script that runs from the code cache cannot use import().
      dynamicImportInCjs: false,
      intro: 'const __bundleUrl = require("node:url").pathToFileURL(__filename);',
      comments: false,
      // Names and lines are kept for stack traces. One non-ASCII character would make V8 store the whole
      // source with two bytes per character.
      minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
    },
  }).then(({ output: [chunk] }) => chunk);
}

/** The licence of each package that has code in a bundle. */
function licensesOf(chunks) {
  const packageOf = (id) => /^.*node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/.exec(id)?.[0] ?? [];
  const directories = new Set(chunks.flatMap(({ moduleIds }) => moduleIds.flatMap(packageOf)));
  return [...directories].sort().map((directory) => {
    const { name, version, license } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
    const files = readdirSync(directory).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    if (files.length === 0) throw new Error(`${name} has no licence file, so it must be external`);
    const texts = files.map((file) => readFileSync(join(directory, file), 'utf8').trim());
    return `## ${name} ${version} (${license})\n\n${texts.join('\n\n')}\n`;
  });
}

rmSync(target, { recursive: true, force: true });
// Scripts run the key commands in loops, so these get a bundle without the server and the other commands.
const [keys, all] = await Promise.all([
  bundle([onlyGroup('./commands/keys.js')], isBuiltinOrAddon),
  // Nodes run from this bundle. It inlines no package that sees network input, so that a security update in
  // node_modules reaches them.
  bundle([], (name) => isPackage(name) && !isInlinedEverywhere(name)),
]);
mkdirSync(target);
writeFileSync(join(target, 'licenses.txt'), licensesOf([keys, all]).join('\n'));
writeFileSync(join(target, 'keys.cjs'), keys.code);
writeFileSync(join(target, 'all.cjs'), all.code);
