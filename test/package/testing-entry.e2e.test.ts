// `kvorum/testing` as users import it: what it loads, whether its types are usable, and whether a program
// that uses a test cluster exits by itself.

import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import ts from 'typescript';
import { describe, expect, test } from 'vitest';
import { blocksOf, root } from '../e2e/doc-examples.js';
import { startProgram } from '../e2e/processes.js';

const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  readonly exports: Readonly<Record<string, { readonly types: string; readonly default: string }>>;
};
const entry = manifest.exports['./testing'];

interface Graph {
  /** All files loaded by importing a file, including that file. */
  readonly files: Set<string>;
  /** All external modules that those files import. */
  readonly modules: Set<string>;
}

function graphOf(file: string, graph: Graph = { files: new Set(), modules: new Set() }): Graph {
  if (graph.files.has(file)) return graph;
  graph.files.add(file);
  const { importedFiles } = ts.preProcessFile(readFileSync(file, 'utf8'), true, true);
  for (const { fileName } of importedFiles) {
    if (fileName.startsWith('.')) graphOf(resolve(dirname(file), fileName), graph);
    else graph.modules.add(fileName);
  }
  return graph;
}

async function run(code: string): Promise<{ stdout: string; stderr: string; code: number | null }> {
  // Within the package, its own name resolves through the same `exports` that users get.
  const args = ['--input-type=module', '--eval', code];
  return startProgram(process.execPath, args, { cwd: root }).result;
}

describe('kvorum/testing', () => {
  test('is light to import: no sockets, no LevelDB, no logger, no files', () => {
    const { files, modules } = graphOf(join(root, entry?.default ?? ''));
    expect(files.size).toBeGreaterThan(50);
    expect([...files].filter((file) => /[\\/]dist[\\/](transport|cli)[\\/]|chaos/.test(file))).toEqual([]);
    expect([...modules].filter((name) => !name.startsWith('node:'))).toEqual(['msgpackr/pack']);
    expect([...modules].filter((name) => /^node:(fs|net|http|child|worker|dgram)/.test(name))).toEqual([]);
  });

  test('runs in a standalone program that exits by itself', async () => {
    const { stdout, stderr, code } = await run(`
      import { testCluster } from 'kvorum/testing';
      const c = await testCluster({ nodes: 3, seed: 42 });
      const kv = c.client();
      await kv.put('a', '1');
      const failed = c.leader;
      c.crash(failed);
      await kv.put('a', '2', { ifRevision: 1 });
      c.restart(failed);
      await c.waitFor(() => c.isReady);
      c.check();
      console.log((await kv.get('a')).text(), c.leader !== failed);
      // Neither disposed nor closed: nothing of it keeps a process alive.
    `);
    expect(stderr).toBe('');
    expect(stdout.trim()).toBe('2 true');
    expect(code).toBe(0);
  });

  test('is closed in a `finally` by JavaScript that has no `await using`', async () => {
    const { stdout, stderr, code } = await run(`
      import { testCluster } from 'kvorum/testing';
      const c = await testCluster({ seed: 42 });
      const waiting = c.waitFor(() => new Promise(() => {})).catch((error) => error.code);
      try {
        const kv = c.client();
        await kv.put('a', '1');
        console.log((await kv.range().all()).length);
        // A test that fails here leaves this behind.
        kv.range().all();
      } finally {
        await c.close();
        await c.close();
      }
      console.log(await waiting);
    `);
    expect(stderr).toBe('');
    expect(stdout.trim().split('\n')).toEqual(['1', 'CLOSED']);
    expect(code).toBe(0);
  });

  test('its documented example runs with the expected output', async () => {
    const page = readFileSync(join(root, 'docs/guides/testing.md'), 'utf8');
    const example = blocksOf(page, 'ts')[0] ?? '';
    expect(example).toContain('kvorum/testing');
    const { stdout, stderr } = await run(ts.transpile(example, { target: ts.ScriptTarget.ESNext }));
    expect(stderr).toBe('');
    expect(stdout.trim().split('\n')).toEqual(['3 true', 'UNAVAILABLE']);
  });

  test('its guide opens with a bug and the story that `explore` tells of it, and the fix passes', async () => {
    const page = readFileSync(join(root, 'docs/guides/testing.md'), 'utf8');
    const [example = '', fix = ''] = blocksOf(page, 'js');
    const { stdout } = await run(example);
    const [story = ''] = blocksOf(page, 'text');
    const normalize = (text: string) =>
      text
        .replace(/"startDate":"[^"]+"/g, 'today')
        .replace(/\([^()]+:(\d+)\)/g, '($1)')
        .replace(/[\s#]+/g, ' ');
    expect(normalize(Buffer.from(stdout, 'latin1').toString())).toContain(normalize(story).trim());
    const fixedExample = example.replace(/^const startWallet.*?^}\);\n/ms, () => `${fix}\n`);
    const fixed = await run(fixedExample.replace('\n  });\n});', '\n  }, { runs: 12 });\n});'));
    expect(fixed.stderr).toContain('runs passed');
    expect(fixed.code).toBe(0);
  });

  test("its guide's fake partner shows a charge without an idempotency key", async () => {
    const page = readFileSync(join(root, 'docs/guides/testing.md'), 'utf8');
    const example = blocksOf(page, 'js').find((block) => block.includes("world.partner('bank'")) ?? '';
    const imports = "import assert from 'node:assert/strict';\nimport { explore } from 'kvorum/testing';\n";
    const options =
      "{ exclude: ['crashAfter', 'crashBefore', 'freeze', 'noResponse', 'cutOff', 'compaction'], runs: 8 }";
    const narrowed = imports + example.replace(/^}\);$/m, `}, ${options});`);
    expect((await run(narrowed)).stderr).toContain('LOSES THE RESPONSE to: call bank.charge');
    expect((await run(narrowed.replace('crypto.randomUUID()', 'order'))).stderr).toContain('8 runs passed');
  });

  test("its guide's webhook shows a late event that overwrites a newer one, and its skip passes", async () => {
    const blocks = blocksOf(readFileSync(join(root, 'docs/guides/testing.md'), 'utf8'), 'js');
    const imports = "import assert from 'node:assert/strict';\nimport { explore } from 'kvorum/testing';\n";
    const [webhook = '', skip = ''] = ["world.partner('billing'", 'world.skip('].map((text) =>
      blocks.find((block) => block.includes(text)),
    );
    const { stderr } = await run(imports + skip.replace(/^}\);$/m, '}, { runs: 2 });') + '\n' + webhook);
    expect(stderr).toMatch(
      /2 runs passed[^]*fails with 1 fault[^]*put plans\/ada = cancelled[^]*put plans\/ada = active/,
    );
  });

  test('exports what its documentation names', async () => {
    const { stdout, stderr } = await run(`
      import * as testing from 'kvorum/testing';
      const { planOf, runSimulation, readPlan, writePlan } = testing;
      const plan = planOf(1, { safetyMs: 1_000, healMs: 15_000 });
      const copy = readPlan(writePlan(plan));
      console.log(runSimulation(plan).hash === runSimulation(copy).hash, Object.keys(testing).sort().join());
    `);
    expect(stderr).toBe('');
    const [isSame, names] = stdout.trim().split(' ');
    expect(isSame).toBe('true');
    const checkers = ['checkLinearizability', 'formatHistory', 'parseHistory'];
    const simulator = ['planOf', 'readPlan', 'runSimulation', 'shrinkPlan', 'writePlan'];
    expect(names?.split(',')).toEqual(expect.arrayContaining([...checkers, ...simulator, 'testCluster']));
  });

  test('has types that a strict program can use, with `await using`', () => {
    expect(existsSync(join(root, entry?.types ?? ''))).toBe(true);
    const consumer = join(root, 'test/package/consumer-of-testing.ts');
    const code = `
      import type { KvorumClient } from 'kvorum';
      import { testCluster, type TestCluster, type NodeView } from 'kvorum/testing';
      export async function story(): Promise<string> {
        await using c: TestCluster = await testCluster({ nodes: 3, seed: 42 });
        await using kv: KvorumClient = c.client({ name: 'shop', timeoutMs: 500 });
        c.partition(['n1', 'shop'], ['n2', 'n3']);
        const leader: string = await c.waitFor(() => c.leader, { timeoutMs: 5_000 });
        const value: Uint8Array = (await c.waitFor(() => kv.get('a'))).value;
        const held: true = await c.waitFor(() => value.length > 0);
        const { state }: NodeView = c.status(leader);
        const closed: Promise<void> = c.close();
        await closed;
        // @ts-expect-error The leader may be unknown.
        const certain: string = c.leader;
        // @ts-expect-error There is no such option.
        await testCluster({ size: 3 });
        return state + held + certain;
      }
    `;
    const options: ts.CompilerOptions = {
      target: ts.ScriptTarget.ES2022,
      lib: ['lib.es2022.d.ts', 'lib.esnext.disposable.d.ts'],
      module: ts.ModuleKind.NodeNext,
      moduleResolution: ts.ModuleResolutionKind.NodeNext,
      types: ['node'],
      strict: true,
      exactOptionalPropertyTypes: true,
      noEmit: true,
      skipLibCheck: true,
    };
    const host = ts.createCompilerHost(options);
    const { getSourceFile, fileExists } = host;
    host.fileExists = (file) => file === consumer || fileExists(file);
    host.getSourceFile = (file, version, ...rest) =>
      file === consumer ? ts.createSourceFile(file, code, version) : getSourceFile(file, version, ...rest);
    const program = ts.createProgram([consumer], options, host);
    const problems = ts.getPreEmitDiagnostics(program);
    expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'))).toEqual([]);
  });
});
