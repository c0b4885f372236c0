// The exported types of each entry point with their members, parameters and string literals, one line per item.

import { join } from 'node:path';
import ts from 'typescript';

const entryPoints = {
  kvorum: 'src/client/index.ts',
  'kvorum/server': 'src/embedded/index.ts',
  'kvorum/testing': 'src/testing/index.ts',
  'kvorum/kit': 'src/kit/index.ts',
};

/** `root`: a checkout of the project. */
export function typeSurface(root: string): string[] {
  const files = Object.values(entryPoints).map((file) => join(root, file));
  const program = ts.createProgram(files, {
    module: ts.ModuleKind.NodeNext,
    lib: ['lib.esnext.d.ts'],
    types: [],
    strict: true,
  });
  const reader = new TypeReader(program.getTypeChecker(), join(root, 'src'));
  return Object.entries(entryPoints).flatMap(([entry, file]) =>
    reader.moduleLines(program.getSourceFile(join(root, file))).map((line) => `${entry} ${line}`),
  );
}

class TypeReader {
  private readonly checker: ts.TypeChecker;
  private readonly sourceDirectory: string;

  constructor(checker: ts.TypeChecker, sourceDirectory: string) {
    this.checker = checker;
    this.sourceDirectory = sourceDirectory.replaceAll('\\', '/');
  }

  moduleLines(file: ts.SourceFile | undefined): string[] {
    const { checker } = this;
    const module = file && checker.getSymbolAtLocation(file);
    if (module === undefined) throw new Error('an entry point is missing');
    return checker.getExportsOfModule(module).flatMap((exported) => {
      const { name } = exported;
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const lines = [name];
      if (symbol.flags & ts.SymbolFlags.Type)
        lines.push(...this.typeLines(name, checker.getDeclaredTypeOfSymbol(symbol)));
      if (symbol.flags & ts.SymbolFlags.Value)
        lines.push(...this.typeLines(`typeof ${name}`, checker.getTypeOfSymbol(symbol)));
      return lines;
    });
  }

  private typeLines(name: string, type: ts.Type): string[] {
    const members = variantsOf(type)
      .flatMap((variant) => this.checker.getPropertiesOfType(variant))
      .filter((member) => this.isPublic(member));
    return [
      ...detailLines(name, type),
      ...members.flatMap((member) => {
        // The name of a symbol member, such as `__@asyncDispose@12`, ends in an id that varies.
        const path = `${name}.${member.name.replace(/^__@(\w+)@\d+$/, '[$1]')}`;
        return [path, ...detailLines(path, this.checker.getTypeOfSymbol(member))];
      }),
    ];
  }

  /** Members inherited from the standard library, such as those of `String`, do not count, except for `for await` and `await using`. */
  private isPublic({ name, declarations = [] }: ts.Symbol): boolean {
    if (name === 'prototype' || /^(?:__)?#/.test(name)) return false;
    if (name.startsWith('__@async')) return true;
    return declarations.every(
      (declaration) =>
        declaration.getSourceFile().fileName.startsWith(this.sourceDirectory) &&
        !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
        !ts.getJSDocTags(declaration).some(({ tagName }) => tagName.text === 'internal'),
    );
  }
}

function variantsOf(type: ts.Type): readonly ts.Type[] {
  return type.isUnion() ? type.types : [type];
}

/** The string literals of a union, and the parameter positions of a function. */
function detailLines(path: string, type: ts.Type): string[] {
  return variantsOf(type).flatMap((variant) =>
    variant.isStringLiteral()
      ? [`${path} '${variant.value}'`]
      : variant
          .getCallSignatures()
          .flatMap(({ parameters }) => parameters.map((_, at) => `${path} parameter ${at + 1}`)),
  );
}
