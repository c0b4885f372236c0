// Checks the doc comments that users see in their editor: every export of the entry points has one,
// every function and client method has an `@example`, and all examples compile.

import { join, relative } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { root } from './doc-examples.js';

const entryPoints = {
  kvorum: join(root, 'src/client/index.ts'),
  'kvorum/server': join(root, 'src/embedded/index.ts'),
  'kvorum/testing': join(root, 'src/testing/index.ts'),
  'kvorum/kit': join(root, 'src/kit/index.ts'),
};

/** The interfaces whose methods all need an example. */
const clientInterfaces = ['Kvorum', 'Members', 'Collection'];

/** The variables that an example may use without declaring them. */
const globals = `
  declare const kv: import('kvorum').Kvorum;
  declare const users: import('kvorum').Collection<{ name: string; age: number }>;
`;

const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile) as { config: unknown };
const options: ts.CompilerOptions = {
  ...ts.parseJsonConfigFileContent(config, ts.sys, root).options,
  rootDir: root,
  noEmit: true,
  declaration: false,
  noUnusedLocals: false,
  paths: Object.fromEntries(Object.entries(entryPoints).map(([name, path]) => [name, [path]])),
};

/** The API's program, and that of the examples, share the parsed sources. */
const parsed = new Map<string, ts.SourceFile | undefined>();

function programOf(roots: readonly string[], virtualFiles = new Map<string, string>()): ts.Program {
  const host = ts.createCompilerHost(options);
  const parse = host.getSourceFile.bind(host);
  host.readFile = (path) => virtualFiles.get(path) ?? ts.sys.readFile(path);
  host.getSourceFile = (path, version) => {
    if (!parsed.has(path)) parsed.set(path, parse(path, version));
    return parsed.get(path);
  };
  return ts.createProgram(roots, options, host);
}

const api = programOf(Object.values(entryPoints));
const checker = api.getTypeChecker();

const exported = Object.values(entryPoints).flatMap((path) => {
  const source = api.getSourceFile(path) ?? expect.unreachable();
  return checker
    .getExportsOfModule(checker.getSymbolAtLocation(source) ?? expect.unreachable())
    .map((symbol) => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol));
});

/** The members that this package declares, without those inherited from built-in types. */
function membersOf(symbol: ts.Symbol): ts.Symbol[] {
  if (!(symbol.flags & (ts.SymbolFlags.Interface | ts.SymbolFlags.Class))) return [];
  return checker
    .getDeclaredTypeOfSymbol(symbol)
    .getProperties()
    .filter(({ valueDeclaration }) =>
      relative(root, valueDeclaration?.getSourceFile().fileName ?? root).startsWith('src'),
    );
}

function examplesOf(symbol: ts.Symbol): string[] {
  return symbol
    .getJsDocTags(checker)
    .filter(({ name }) => name === 'example')
    .map(({ text }) => ts.displayPartsToString(text));
}

const isUndocumented = (symbol: ts.Symbol): boolean => symbol.getDocumentationComment(checker).length === 0;
const namesOf = (symbols: readonly ts.Symbol[]): string[] => symbols.map(({ name }) => name);

test('every export has a doc comment', () => {
  expect(namesOf(exported)).toEqual(expect.arrayContaining(['connect', 'startServer', 'testCluster']));
  expect(namesOf(exported.filter(isUndocumented))).toEqual([]);
});

test('every exported function and client method has a doc comment with an example', () => {
  const callables = [
    ...exported,
    ...exported.filter(({ name }) => clientInterfaces.includes(name)).flatMap(membersOf),
  ].filter(({ flags }) => flags & (ts.SymbolFlags.Function | ts.SymbolFlags.Method));
  expect(namesOf(callables)).toEqual(expect.arrayContaining(['connect', 'put', 'promote', 'entryOf']));
  const incomplete = callables.filter((symbol) => isUndocumented(symbol) || examplesOf(symbol).length === 0);
  expect(namesOf(incomplete)).toEqual([]);
});

test('every example is a fenced block that compiles', () => {
  const directory = join(root, 'test/api-examples');
  const files = new Map([[join(directory, 'globals.d.ts'), globals]]);
  const seen = new Set<string>();
  for (const symbol of [...exported, ...exported.flatMap(membersOf)]) {
    for (const example of examplesOf(symbol).filter((text) => !seen.has(text))) {
      seen.add(example);
      const code = /^```ts\n(.+)\n```$/s.exec(example.trim())?.[1];
      expect(code, `the example of ${symbol.name}`).toBeDefined();
      files.set(join(directory, `${symbol.name}-${files.size}.ts`), `${code}\nexport {};\n`);
    }
  }
  // A deliberate mistake proves that the examples are checked against the real types.
  files.set(join(directory, 'mistake.ts'), `await kv.put('key');\nexport {};\n`);

  const program = programOf([...files.keys()], files);
  const errors = [...files.keys()].flatMap((path) => {
    const source = program.getSourceFile(path) ?? expect.unreachable();
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(
      ({ messageText }) => `${relative(directory, path)}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`,
    );
  });
  expect(errors).toEqual([expect.stringMatching(/^mistake\.ts: Expected 2-3 arguments/)]);
});
