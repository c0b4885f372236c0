// Parses the files that the repository's rules apply to, and lists their imports.

import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

export const root = fileURLToPath(new URL('../..', import.meta.url));

export interface Source {
  /** Relative to the repository root, with `/` as the separator. */
  readonly path: string;
  readonly text: string;
  readonly tree: ts.SourceFile;
}

export interface Import {
  readonly specifier: string;
  readonly typeOnly: boolean;
  readonly reExport: boolean;
}

export function parse(path: string, text: string): Source {
  return { path, text, tree: ts.createSourceFile(path, text, ts.ScriptTarget.ES2022, true) };
}

export function visit(node: ts.Node, see: (node: ts.Node) => void): void {
  see(node);
  node.forEachChild((child) => visit(child, see));
}

export function locationOf(source: Source, node: ts.Node): string {
  return `${source.path}:${source.tree.getLineAndCharacterOfPosition(node.getStart()).line + 1}`;
}

export function repositorySources(): Source[] {
  return ['src', 'test', 'bench'].flatMap((directory) =>
    readdirSync(posix.join(root, directory), { recursive: true, encoding: 'utf8' })
      .filter((path) => /\.(tsx?|js)$/.test(path))
      .map((path) => parse(`${directory}/${path}`, readFileSync(posix.join(root, directory, path), 'utf8'))),
  );
}

/** Several rules need the imports, and finding them walks the whole file. */
const importsBySource = new WeakMap<Source, Import[]>();

export function importsOf(source: Source): Import[] {
  const known = importsBySource.get(source);
  if (known !== undefined) return known;
  const imports: Import[] = [];
  importsBySource.set(source, imports);
  const add = (specifier: ts.Node | undefined, typeOnly: boolean, reExport = false): void => {
    if (specifier !== undefined && ts.isStringLiteral(specifier)) {
      imports.push({ specifier: specifier.text, typeOnly, reExport });
    }
  };
  visit(source.tree, (node) => {
    if (ts.isImportDeclaration(node)) {
      const clause = node.importClause;
      const names = clause?.namedBindings;
      const allTypes =
        clause?.name === undefined &&
        names !== undefined &&
        ts.isNamedImports(names) &&
        names.elements.every((element) => element.isTypeOnly);
      add(node.moduleSpecifier, clause?.isTypeOnly === true || allTypes);
    } else if (ts.isExportDeclaration(node)) {
      add(node.moduleSpecifier, node.isTypeOnly, true);
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      add(node.arguments[0], false);
    } else if (ts.isImportTypeNode(node) && ts.isLiteralTypeNode(node.argument)) {
      add(node.argument.literal, true);
    }
  });
  return imports;
}

/** The file a relative import names; `undefined` for packages and built-ins. */
export function target(source: Source, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined;
  const path = posix.join(posix.dirname(source.path), specifier).replace(/\.js$/, '.ts');
  return path.startsWith('src/console/') && existsSync(posix.join(root, `${path}x`)) ? `${path}x` : path;
}
