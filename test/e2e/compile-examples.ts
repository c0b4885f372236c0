// Compiles examples as a user would.

import { join } from 'node:path';
import ts from 'typescript';
import { root } from './doc-examples.js';

const parsedFiles = new Map<string, ts.SourceFile | undefined>();
/** The package's declarations that have compiled without errors. They are the same for every program. */
const soundFiles = new Set<string>();

/** The compiler errors of programs that use the package, under strict settings. */
export function compileErrorsOf(examples: readonly string[], moreOptions: ts.CompilerOptions = {}): string[] {
  const options: ts.CompilerOptions = {
    strict: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.NodeNext,
    types: ['node'],
    noEmit: true,
    // Check the package's declarations too, since a user's compiler may do so.
    skipLibCheck: false,
    ...moreOptions,
  };
  const sources = new Map(examples.map((text, index) => [join(root, `test/e2e/example-of-page-${index}.ts`), text]));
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
    .filter(
      ({ fileName }) => sources.has(fileName) || (fileName.startsWith(join(root, 'dist')) && !soundFiles.has(fileName)),
    );
  const errors = [
    ...program.getOptionsDiagnostics(),
    ...program.getGlobalDiagnostics(),
    ...checked.flatMap((file) => [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]),
  ].map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, '\n'));
  if (errors.length === 0) for (const { fileName } of checked) soundFiles.add(fileName);
  return errors;
}
