// Checks the output of `npm pack`: its contents, its types, and its behaviour in an empty project that has
// only the declared dependencies.

import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { isBuiltin } from 'node:module';
import { tmpdir } from 'node:os';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import ts from 'typescript';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { brokenLinksOf, linksOf } from '../docs/links.js';
import { readPage, sectionOf } from '../e2e/doc-examples.js';
import { projects } from '../toolchains/projects.js';

const run = promisify(execFile);
const root = fileURLToPath(new URL('../..', import.meta.url));

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | { readonly types: string; readonly default: string }>>;
}

interface Lock {
  readonly packages: Readonly<Record<string, { readonly dev?: boolean; readonly optional?: boolean }>>;
}

const readJson = (path: string): unknown => JSON.parse(readFileSync(path, 'utf8'));
const manifest = readJson(join(root, 'package.json')) as Manifest;

/** The index determines which pages must be in the package. */
const pages = new Set(['docs/README.md', ...linksOf(root, 'docs/README.md').map(({ path }) => path)]);

const directory = mkdtempSync(join(tmpdir(), 'kvorum-package-'));
const tarballPath = join(directory, `kvorum-${manifest.version}.tgz`);
const installed = join(directory, 'node_modules', 'kvorum');
let tarball: Uint8Array<ArrayBuffer>;

beforeAll(async () => {
  // Skip the build script: rebuilding would change `dist` under tests that run concurrently.
  await run('npm', ['pack', '--ignore-scripts', '--pack-destination', directory], { cwd: root });
  tarball = new Uint8Array(readFileSync(tarballPath));
  mkdirSync(installed, { recursive: true });
  await run('tar', ['xzf', tarballPath, '--strip-components=1', '-C', installed]);
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }\n');
  // Install as npm does without optional dependencies, using the versions in the lock file.
  const { packages } = readJson(join(root, 'package-lock.json')) as Lock;
  for (const [path, { dev, optional }] of Object.entries(packages)) {
    if (!/^node_modules\/(@[^/]+\/)?[^/]+$/.test(path) || dev === true || optional === true) continue;
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    symlinkSync(join(root, path), join(directory, path));
  }
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Every file in the package directory, recursively. */
function filesOf(path: string): string[] {
  return readdirSync(path, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}

/** The imports of a file, including dynamic and type imports. */
function importsOf(path: string): string[] {
  return ts.preProcessFile(readFileSync(path, 'utf8'), true, true).importedFiles.map(({ fileName }) => fileName);
}

/** The packages that are loaded with an entry point of the package. */
function packagesLoadedBy(entry: string): string[] {
  const packages = new Set<string>();
  const seen = new Set<string>();
  const follow = (path: string): void => {
    if (seen.has(path)) return;
    seen.add(path);
    for (const name of importsOf(path)) {
      if (name.startsWith('.')) follow(join(dirname(path), name));
      else if (!name.startsWith('node:')) packages.add(nameOf(name));
    }
  };
  const target = manifest.exports[entry];
  if (typeof target !== 'object') throw new Error(`${entry} is no entry point`);
  follow(join(installed, target.default));
  expect(seen.size).toBeGreaterThan(5);
  return [...packages].sort();
}

const nameOf = (specifier: string): string => /^(@[^/]+\/)?[^/]+/.exec(specifier)?.[0] ?? specifier;

async function runInProject(code: string): Promise<string> {
  const { stdout } = await run(process.execPath, ['--input-type=module', '--eval', code], { cwd: directory });
  return stdout.trim();
}

describe('the packed file', () => {
  test('contains the build and the command, and no unnecessary files', () => {
    const files = filesOf(installed).map((path) => relative(installed, path));
    expect(files).toEqual(expect.arrayContaining(['bin/kvorum.js', 'README.md', 'LICENSE', 'package.json']));
    const consoleFiles = ['index.html', 'console.js', 'console.css', 'icon.svg', 'licenses.txt'];
    expect(files).toEqual(expect.arrayContaining(consoleFiles.map((name) => `dist/console/${name}`)));
    const deployment = filesOf(join(root, 'deploy')).map((path) => relative(root, path));
    expect(files).toEqual(expect.arrayContaining(deployment));
    const command = ['bin/kvorum.js', 'bin/code-cache.js', 'bin/restart.js', 'bin/package.json', 'exec.cmd'];
    const bundles = ['keys.cjs', 'all.cjs', 'licenses.txt'].map((name) => `dist/bundle/${name}`);
    const others = ['LICENSE', 'README.md', ...command, ...bundles, 'cluster.example.json', 'package.json'];
    const isBuiltOrExample = (path: string): boolean =>
      /^dist\/.*(\.js|\.d\.ts)$|^(deploy|dist\/console|examples|docs\/images)\//.test(path);
    const rest = (paths: string[]): Set<string> => new Set(paths.filter((path) => !isBuiltOrExample(path)));
    expect(rest(files)).toEqual(rest([...others, ...pages]));
    const withMap = filesOf(installed).filter((path) => readFileSync(path, 'utf8').includes('sourceMappingURL='));
    expect(withMap).toEqual([]);
  });

  test('contains everything that its pages link to', () => {
    const files = filesOf(installed).map((path) => relative(installed, path));
    const packedPages = files.filter((path) => path.endsWith('.md'));
    expect(packedPages.flatMap((page) => brokenLinksOf(installed, page))).toEqual([]);
  });

  test('passes publint', async () => {
    const { messages } = await publint({ pack: { tarball: tarball.buffer }, strict: true });
    const found = messages.map((message) => formatMessage(message, manifest) ?? message.code);
    expect(found).toEqual([]);
  });

  test('has types that resolve without extra configuration', async () => {
    const result = await checkPackage(createPackageFromTarballData(tarball));
    if (!result.types) throw new Error('the package has no types');
    const analyzed = Object.keys(result.entrypoints);
    expect(analyzed).toEqual(expect.arrayContaining(['.', './server', './testing', './kit']));
    // TypeScript does not let CommonJS require a module under `"module": "Node16"`, though Node does.
    const problems = result.problems.filter(
      (problem) => !('resolutionKind' in problem && problem.resolutionKind === 'node16-cjs'),
    );
    expect(problems).toEqual([]);
  });
});

test('docs/getting-started/installation.md has a row for each tested project', () => {
  const page = sectionOf(readPage('getting-started/installation.md'), 'Toolchains');
  const rows = [...page.matchAll(/^\| (.+?) \| /gm)].map((match) => match[1]);
  expect(rows).toEqual(['toolchain', ...projects.map(({ name }) => name)]);
});

describe('an installed package', () => {
  test("has no types that import zod's, which do not compile without esModuleInterop", () => {
    const declarations = filesOf(join(installed, 'dist')).filter((path) => path.endsWith('.d.ts'));
    expect(declarations).not.toEqual([]);
    expect(declarations.filter((path) => /^import .* from 'zod'/m.test(readFileSync(path, 'utf8')))).toEqual([]);
  });

  test('has types that fit those of another installed version', () => {
    const other = join(directory, 'node_modules', 'other-kvorum');
    cpSync(join(installed, 'dist'), join(other, 'dist'), { recursive: true, filter: (path) => !path.endsWith('.js') });
    writeFileSync(join(other, 'package.json'), JSON.stringify({ ...manifest, version: `${manifest.version}-1` }));
    const file = join(directory, 'versions.ts');
    const lines = ['', '/kit', '/testing', '/server'].map(
      (entry, at) => `import * as own${at} from 'kvorum${entry}';
        export const fits${at}: typeof import('other-kvorum${entry}') = own${at};`,
    );
    writeFileSync(file, lines.join('\n'));
    const program = ts.createProgram([file], {
      strict: true,
      skipLibCheck: true,
      module: ts.ModuleKind.NodeNext,
      target: ts.ScriptTarget.ESNext,
      types: ['node'],
      typeRoots: [join(root, 'node_modules/@types')],
    });
    const errors = program.getSemanticDiagnostics(program.getSourceFile(file));
    expect(errors.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
  });

  test('has no `using` declarations, which the webpack of Next.js cannot parse', () => {
    const hasUsing = (path) => /^\s*(await )?using \w+ =/m.test(readFileSync(path, 'utf8'));
    const modules = filesOf(join(installed, 'dist')).filter((path) => path.endsWith('.js'));
    expect(modules).toContain(join(installed, 'dist/client/recipes/recipes.js'));
    expect(modules.filter(hasUsing)).toEqual([]);
  });

  test('imports only declared dependencies', () => {
    const names = new Set(
      filesOf(join(installed, 'dist'))
        .filter((path) => path.endsWith('.js'))
        .flatMap((path) => importsOf(path))
        .filter((name) => !name.startsWith('.') && !name.startsWith('node:'))
        .map(nameOf),
    );
    expect([...names].sort()).toEqual(Object.keys(manifest.dependencies).sort());
  });

  describe('has a bundle', () => {
    const read = (name: string): string => readFileSync(join(installed, 'dist/bundle', name), 'utf8');
    const namesIn = (file: string, pattern: RegExp): string[] =>
      [...new Set([...read(file).matchAll(pattern)].map(([, name = '']) => nameOf(name)))].sort();
    const inlined = (file: string): string[] => namesIn(file, /^\s*\/\/ .*node_modules\/(.+)$/gm);
    const required = (file: string): string[] =>
      namesIn(file, /\b(?:require|import)\("(.+?)"\)/g).filter((name) => !isBuiltin(name));

    test('for the key commands, with the licence of each package in it', () => {
      expect(inlined('keys.cjs')).toEqual(expect.arrayContaining(['commander', 'ws']));
      expect(namesIn('licenses.txt', /^## (\S+) \d\S* \(/gm)).toEqual(
        [...new Set([...inlined('keys.cjs'), ...inlined('all.cjs')])].sort(),
      );
      expect(required('keys.cjs')).toEqual([]);
    });

    test('for nodes, which loads every dependency that sees network input from node_modules', () => {
      expect(inlined('all.cjs')).toEqual(['@exodus/bytes', 'commander']);
      expect([...required('all.cjs'), ...inlined('all.cjs')].sort()).toEqual(Object.keys(manifest.dependencies).sort());
    });
  });

  test('loads no server-only dependency for a client', () => {
    expect(packagesLoadedBy('.')).toEqual(['msgpackr', 'ws']);
    expect(packagesLoadedBy('./kit')).toEqual(['croner', 'msgpackr']);
    expect(packagesLoadedBy('./testing')).toEqual(['msgpackr']);
    expect(packagesLoadedBy('./server')).toEqual([
      '@bufbuild/protobuf',
      '@exodus/bytes',
      'age-encryption',
      'classic-level',
      'croner',
      'jose',
      'level',
      'msgpackr',
      'pino',
      'prom-client',
      'ws',
      'zod',
    ]);
  });

  test("loads no server code for `import 'kvorum'`", async () => {
    // A module hook records what Node really loads.
    const hooks = join(directory, 'record-modules.mjs');
    const record = join(directory, 'modules.txt');
    writeFileSync(
      hooks,
      `import { appendFileSync } from 'node:fs';
      export function load(url, context, next) {
        appendFileSync(${JSON.stringify(record)}, url + '\\n');
        return next(url, context);
      }`,
    );
    await runInProject(`
      import module from 'node:module';
      const hooks = ${JSON.stringify(pathToFileURL(hooks).href)};
      if (module.registerHooks === undefined) module.register(hooks);
      else module.registerHooks(await import(hooks));
      await import('kvorum');
    `);
    const loaded = readFileSync(record, 'utf8')
      .split('\n')
      .flatMap((url) => /\/kvorum\/dist\/(.+)$/.exec(url)?.[1] ?? []);
    expect(loaded).toContain('client/client.js');
    // The client shares the wire format, the limits, the rules of the quota, the format levels and the access model with the server.
    const allowed =
      /^(client|base|wire|certificates|backup)\/|^kv\/(commands|format-level|quota-rules|access\/(model|encoding|validation))\.js$/;
    // To verify a backup, it also computes the content hash and decodes the TTL leases as a node does.
    const forBackups =
      /^kv\/(backup\/(access|integrity|ttl-leases)|revision-gaps|state-hash|records\/(access-record|checksum|failure|schema|skip-list))\.js$/;
    expect(loaded.filter((path) => !allowed.test(path) && !forBackups.test(path))).toEqual([]);
  });

  test('runs with only its dependencies, and with no native code except LevelDB', async () => {
    const loaded = `process.report.getReport().sharedObjects.filter((path) => path.endsWith('.node'))`;
    const client = await runInProject(`
      import { connect, KvorumError } from 'kvorum';
      import { testCluster } from 'kvorum/testing';
      const c = await testCluster({ nodes: 3, seed: 1 });
      await c.client().put('key', 'a value that is long enough for a string to be taken out of its frame');
      await c.close();
      console.log(typeof connect, KvorumError.name, ${loaded}.length);
    `);
    expect(client).toBe('function KvorumError 0');
    const server = await runInProject(`
      import { startServer } from 'kvorum/server';
      console.log(typeof startServer, ${loaded}.every((path) => path.includes('classic-level')));
    `);
    expect(server).toBe('function true');
    const { stdout } = await run(process.execPath, [join(installed, 'bin/kvorum.js'), '--version']);
    expect(stdout.trim()).toBe(manifest.version);
  });
});
