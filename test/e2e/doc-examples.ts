// Extracts the examples from documentation pages verbatim, and compiles them as a user would.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

export const root = fileURLToPath(new URL('../..', import.meta.url));

/** The text of a page, by its path below docs/. */
export function readPage(path: string): string {
  return readFileSync(join(root, 'docs', path), 'utf8');
}

/** The fenced code blocks of a page in the given language. */
export function blocksOf(page: string, language: string): string[] {
  const pattern = new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm');
  return [...page.matchAll(pattern)].map((match) => match[1] ?? '');
}

const parsedFiles = new Map<string, ts.SourceFile | undefined>();

/** The compiler errors of programs that use the package, under strict settings. */
export function compileErrorsOf(examples: readonly string[]): string[] {
  const options: ts.CompilerOptions = {
    strict: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.NodeNext,
    types: ['node'],
    noEmit: true,
    // Check the package's declarations too, since a user's compiler may do so.
    skipLibCheck: false,
  };
  const sources = new Map(
    examples.map((text, index) => [join(root, `test/e2e/example-of-page-${index}.ts`), text]),
  );
  const host = ts.createCompilerHost(options);
  const { getSourceFile, fileExists } = host;
  host.fileExists = (file) => sources.has(file) || fileExists(file);
  host.getSourceFile = (file, version, ...rest) => {
    const text = sources.get(file);
    if (text !== undefined) return ts.createSourceFile(file, text, version);
    if (!parsedFiles.has(file)) parsedFiles.set(file, getSourceFile(file, version, ...rest));
    return parsedFiles.get(file);
  };
  const program = ts.createProgram([...sources.keys()], options, host);
  // Checking the declarations of Node and the standard library as well would take most of the time.
  const checked = program
    .getSourceFiles()
    .filter(({ fileName }) => sources.has(fileName) || fileName.startsWith(join(root, 'dist')));
  return [
    ...program.getOptionsDiagnostics(),
    ...program.getGlobalDiagnostics(),
    ...checked.flatMap((file) => [
      ...program.getSyntacticDiagnostics(file),
      ...program.getSemanticDiagnostics(file),
    ]),
  ].map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
}

/** The example with the endpoints of `kvorum dev` replaced by those of a cluster. */
export function withEndpoints(example: string, endpoints: readonly string[]): string {
  return endpoints.reduce(
    (text, endpoint, index) => text.replaceAll(`127.0.0.1:740${index + 1}`, endpoint),
    example,
  );
}
