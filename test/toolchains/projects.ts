// Small sample projects, one per toolchain, with the settings that each needs. The table in
// docs/getting-started/installation.md has one row for each name here.

import { nextRoute } from '../e2e/recipe-sources.js';

export interface Project {
  /** The name in the first column of that table. */
  readonly name: string;
  readonly files: Readonly<Record<string, string>>;
  /** Run in order in the project directory. Programs come from the installed packages. */
  readonly commands: readonly (readonly string[])[];
}

/** Code that every project must run. It is valid JavaScript and valid strict TypeScript. */
const imports = `
import { connect, ConflictError } from 'kvorum';
import { testCluster } from 'kvorum/testing';
`;
const use = `
async function main() {
  const endpoints = (process.env['KVORUM_ENDPOINTS'] ?? '').split(',');
  const cluster = await testCluster({ nodes: 3, seed: 1 });
  const clients = [await connect({ endpoints, endpointsOnly: true }), cluster.client()];
  const secureOptions = process.env['SECURE_OPTIONS'];
  if (secureOptions !== undefined) clients.push(await connect(JSON.parse(secureOptions)));
  for (const kv of clients) {
    await kv.put('large', new Uint8Array(100_000));
    await kv.put('stock', 'seven');
    const error = await kv.put('stock', 'eight', { ifAbsent: true }).catch((reason) => reason);
    if (!(error instanceof ConflictError) || error.current?.text() !== 'seven') throw error;
    for await (const { value } of kv.range({ prefix: 'large' })) {
      if (value.length !== 100_000) throw new Error('a value has another length than was written');
    }
    await kv.close();
  }
  await cluster.close();
}
`;
export const service = `${imports}${use}
void main().then(() => console.log('it works'));
`;
const withServer = `import { startServer } from 'kvorum/server';
${service}
if (typeof startServer !== 'function') throw new Error('kvorum/server is empty');
`;
const required = withServer.replace(/^import (.*) from (.*);$/gm, 'const $1 = require($2);');
const jestTest = `${imports}import { explore } from 'kvorum/testing';${use}
test('it works', main, 120_000);
test('explore finds a bug, and names its line', async () => {
  const error = await explore(async (world) => {
    const call = world.service('shop', (kv) => ({ sell: () => kv.increment('sold') }));
    await call((shop) => shop.sell());
    if ((await world.kv.get('sold'))?.text() !== '1') throw new Error('sold twice');
  }).catch((reason) => reason);
  const story = String(error?.message);
  if (!story.includes('sold twice') || !/increment.*service[.]test[.]ts:[0-9]+/.test(story)) throw new Error(story);
}, 120_000);
`;

const compilerOptions = { strict: true, target: 'ES2022', types: ['node'], outDir: 'out' };
const typescript = (options: object): string =>
  JSON.stringify({ compilerOptions: { ...compilerOptions, ...options }, files: ['service.ts'] });
const jestConfig = (options: object): string => `module.exports = ${JSON.stringify(options)};\n`;
const transpiled = { isolatedModules: true, target: 'ES2022', types: ['node'] };
const banner = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";

/** Serves the build of Next.js, and requests its routes. */
const nextServer = `
import { once } from 'node:events';
import { createServer } from 'node:http';
import next from 'next';
const app = next({});
await app.prepare();
const server = createServer(app.getRequestHandler()).listen(0, '127.0.0.1');
await once(server, 'listening');
const read = async (path) => (await fetch('http://127.0.0.1:' + server.address().port + path)).text();
process.exit((await read('/check')) === 'it works' && (await read('/stock')) === 'seven' ? 0 : 1);
`;
/** Puts the package where pnpm does. */
const pnpmLayout = `
const path = '.pnpm/kvorum@1/node_modules/kvorum';
fs.cpSync('../node_modules/kvorum', 'node_modules/' + path, { recursive: true });
fs.symlinkSync(path, 'node_modules/kvorum');
`;

export const projects: readonly Project[] = [
  {
    name: 'TypeScript, `"module": "commonjs"`',
    files: {
      'service.ts': withServer,
      'tsconfig.json': typescript({ module: 'commonjs', moduleResolution: 'node10' }),
    },
    commands: [['tsc'], ['node', 'out/service.js']],
  },
  {
    name: 'TypeScript, `"module": "Node16"`, CommonJS',
    files: { 'service.ts': withServer, 'tsconfig.json': typescript({ module: 'node20' }) },
    commands: [['tsc'], ['node', 'out/service.js']],
  },
  {
    name: 'TypeScript, `"module": "Node16"`, ES modules',
    files: {
      'package.json': '{ "type": "module" }',
      'service.ts': withServer,
      'tsconfig.json': typescript({ module: 'Node16' }),
    },
    commands: [['tsc'], ['node', 'out/service.js']],
  },
  {
    name: "`require('kvorum')`",
    files: { 'service.cjs': required },
    commands: [['node', 'service.cjs']],
  },
  {
    name: 'tsx',
    files: { 'service.ts': withServer },
    commands: [['tsx', 'service.ts']],
  },
  {
    name: 'esbuild, `--format=cjs`',
    files: { 'service.js': service },
    commands: [
      ['esbuild', 'service.js', '--bundle', '--platform=node', '--format=cjs', '--outfile=out.cjs'],
      ['node', 'out.cjs'],
    ],
  },
  {
    name: 'esbuild, `--format=esm`',
    files: { 'service.js': service },
    commands: [
      [
        'esbuild',
        'service.js',
        '--bundle',
        '--platform=node',
        '--format=esm',
        '--outfile=out.mjs',
        `--banner:js=${banner}`,
      ],
      ['node', 'out.mjs'],
    ],
  },
  {
    name: 'webpack',
    files: { 'service.js': service },
    commands: [
      ['webpack', '--mode=production', '--target=node26', '--entry=./service.js', '--output-path=out'],
      ['node', 'out/main.js'],
    ],
  },
  {
    name: 'Next.js',
    files: {
      'package.json': '{ "private": true }',
      'app/stock/route.ts': nextRoute,
      'app/check/route.js': `${imports}${use} export const GET = () => main().then(() => new Response('it works'));`,
      'server.mjs': nextServer,
    },
    commands: ['--webpack', '--turbopack'].flatMap((bundler) => [
      ['next', 'build', bundler],
      ['node', 'server.mjs'],
    ]),
  },
  {
    name: 'vitest',
    files: { 'service.test.ts': `import { test } from 'vitest';${jestTest}` },
    commands: [['vitest', 'run', '--root=.']],
  },
  {
    name: 'jest, CommonJS',
    files: {
      // Overrides the environment, as in a project whose other tests use the DOM.
      'service.test.ts': `/** @jest-environment node */${jestTest}`,
      'jest.config.cjs': jestConfig({
        testEnvironment: 'jsdom',
        transformIgnorePatterns: ['/node_modules/(?![.]pnpm/)(?!kvorum/)'],
        transform: {
          '^.+\\.[jt]s$': [
            'ts-jest',
            { tsconfig: { ...transpiled, module: 'commonjs', moduleResolution: 'node10', allowJs: true } },
          ],
        },
      }),
    },
    commands: [['jest'], ['node', '--eval', pnpmLayout], ['jest']],
  },
  {
    name: 'jest, ES modules',
    files: {
      'package.json': '{ "type": "module" }',
      'service.test.ts': jestTest,
      'jest.config.cjs': jestConfig({
        extensionsToTreatAsEsm: ['.ts'],
        transform: {
          '^.+\\.ts$': ['ts-jest', { useESM: true, tsconfig: { ...transpiled, module: 'nodenext' } }],
        },
      }),
    },
    commands: [['node', '--experimental-vm-modules', '../node_modules/jest/bin/jest.js']],
  },
];
