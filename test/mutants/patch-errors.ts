// Finds mistakes in a mutant's patch with the type checker. A patch that uses a name which no longer exists
// throws or reads undefined, so a test would fail without having detected the intended bug.

import { dirname, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { applyMutant, type Mutant, readSource } from './mutant.js';

/** Other type errors are allowed, because a bug often ignores what the types require. */
const brokenCodes = new Set([
  2304,
  2552,
  2662,
  2663,
  18004, // An unknown name.
  2305,
  2307,
  2459,
  2724,
  1361, // An unknown import, or a type import used as a value.
  2339,
  2551,
  2353,
  2561, // An unknown property.
  2448,
  2451,
  2588,
  2349, // Use before declaration, redeclaration, assignment to a constant, a call of a value.
]);

const configPath = fileURLToPath(new URL('../../tsconfig.json', import.meta.url));
const root = dirname(configPath);

/** The texts and versions of the files that the current mutant patches, by absolute path. */
let patched = new Map<string, { readonly text: string; readonly version: string }>();
let patchCount = 0;
let service: ts.LanguageService | undefined;

function createService(): ts.LanguageService {
  const json: unknown = ts.readConfigFile(configPath, (path) => ts.sys.readFile(path)).config;
  const { options } = ts.parseJsonConfigFileContent(json, ts.sys, root);
  const readFile = (path: string): string | undefined => patched.get(resolve(path))?.text ?? ts.sys.readFile(path);
  return ts.createLanguageService({
    getCompilationSettings: () => ({ ...options, declaration: false }),
    getScriptFileNames: () => [...roots],
    getScriptVersion: (path) => patched.get(resolve(path))?.version ?? 'original',
    getScriptSnapshot: (path) => ts.ScriptSnapshot.fromString(readFile(path) ?? ''),
    getCurrentDirectory: () => root,
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    fileExists: (path) => ts.sys.fileExists(path),
    readFile,
  });
}

/** Every file patched so far. Keeping them in the program saves parsing their imports again. */
const roots = new Set<string>();

/** A patch may add a property of its own, or remove a check that narrowed a type for the code after it. */
function isValidAtRunTime(message: string, { edits }: Mutant): boolean {
  const [, property] = /'(\w+)' does not exist/.exec(message) ?? [];
  if (property === undefined) return false;
  const added = edits.map(({ replace }) => replace).join('\n');
  const lostNarrowing = message.endsWith("| undefined'.") && !added.includes(property);
  return lostNarrowing || new RegExp(`this\\.${property} = |^ *${property}: `, 'm').test(added);
}

/** Returns the errors that make the patch invalid. Throws `StaleMutantError`. */
export function findPatchErrors(mutant: Mutant): string[] {
  const version = String(++patchCount);
  const texts = [...applyMutant(mutant, readSource)];
  patched = new Map(texts.map(([file, text]) => [resolve(root, 'src', file), { text, version }]));
  for (const path of patched.keys()) roots.add(path);
  const checker = (service ??= createService());
  return texts.flatMap(([file]) => {
    const path = resolve(root, 'src', file);
    const semantic = checker.getSemanticDiagnostics(path).filter(({ code }) => brokenCodes.has(code));
    return (
      [...checker.getSyntacticDiagnostics(path), ...semantic]
        .map(({ messageText }) => `src/${file}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`)
        // Code that a patch makes unreachable has the type `never`.
        .filter((message) => !message.includes("type 'never'") && !isValidAtRunTime(message, mutant))
    );
  });
}
