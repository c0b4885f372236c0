// Extends unions in an in-memory copy of the sources, and reports the files that then fail to compile. All
// members are added at once and compiled once, since each diagnostic names the unhandled member.

import { posix } from 'node:path';
import ts from 'typescript';

/** A member to add, and the declaration to add it to. */
export interface Addition {
  readonly file: string;
  /** The type, interface, or constant object or array that receives `member`. */
  readonly name: string;
  readonly member: string;
  /** A string unique to this member, used to find it in diagnostics. */
  readonly marker: string;
}

/**
 * The files of src that fail to compile with all `additions`, relative to the repository root and grouped by
 * marker.
 */
export function filesThatFail(root: string, additions: readonly Addition[]): Map<string, Set<string>> {
  const { config } = ts.readConfigFile(posix.join(root, 'tsconfig.json'), (path) => ts.sys.readFile(path));
  const parsed = ts.parseJsonConfigFileContent(config, ts.sys, root);
  const options = { ...parsed.options, noEmit: true };
  const host = ts.createCompilerHost(options, true);
  const getSourceFile: ts.CompilerHost['getSourceFile'] = (name, languageVersion) => {
    let file = host.getSourceFile(name, languageVersion);
    for (const addition of additions) {
      if (file === undefined || name !== posix.join(root, addition.file)) continue;
      file = ts.createSourceFile(name, withMember(file, addition), languageVersion, true);
    }
    return file;
  };
  const program = ts.createProgram(parsed.fileNames, options, { ...host, getSourceFile });
  const found = new Map<string, Set<string>>();
  for (const { file, messageText } of program.getSemanticDiagnostics()) {
    if (file === undefined) continue;
    const message = ts.flattenDiagnosticMessageText(messageText, ' ');
    for (const { marker } of additions) {
      if (!new RegExp(`\\b${marker}\\b`).test(message)) continue;
      const files = found.get(marker) ?? new Set();
      found.set(marker, files.add(file.fileName.slice(root.length)));
    }
  }
  return found;
}

/** The text of `source` with the member added. */
export function withMember(source: ts.SourceFile, { name, member }: Addition): string {
  for (const statement of source.statements) {
    if (ts.isTypeAliasDeclaration(statement) && statement.name.text === name) {
      return insert(source.text, statement.type.getEnd(), ` | ${member}`);
    }
    if (ts.isInterfaceDeclaration(statement) && statement.name.text === name) {
      return insert(source.text, statement.getEnd() - 1, `  ${member};\n`);
    }
    if (!ts.isVariableStatement(statement)) continue;
    for (const { name: declared, initializer } of statement.declarationList.declarations) {
      if (!ts.isIdentifier(declared) || declared.text !== name || initializer === undefined) continue;
      const literal = literalIn(initializer);
      if (literal !== undefined) return insert(source.text, literal.getStart(source) + 1, ` ${member}, `);
    }
  }
  throw new Error(`${source.fileName} declares no type, interface, object or list ${name}`);
}

function literalIn(node: ts.Node): ts.Node | undefined {
  if (ts.isObjectLiteralExpression(node) || ts.isArrayLiteralExpression(node)) return node;
  if (ts.isAsExpression(node) || ts.isSatisfiesExpression(node)) return literalIn(node.expression);
  return undefined;
}

const insert = (text: string, at: number, message: string): string =>
  text.slice(0, at) + message + text.slice(at);
