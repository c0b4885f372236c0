// Renders the API reference of the package's entry points from their declarations and doc comments.

import { readFileSync } from 'node:fs';
import ts from 'typescript';
import { groupByTopic } from './api-topics.js';
import { anchorOf } from './links.js';
import { code, root, table } from './markdown.js';

export interface EntryPoint {
  /** The import specifier, such as `kvorum/server`. */
  readonly name: string;
  readonly source: string;
  /** The file name of its page in docs/reference. */
  readonly page: string;
}

const manifest = JSON.parse(readFileSync(`${root}package.json`, 'utf8')) as {
  readonly exports: Readonly<Record<string, string | { readonly default: string }>>;
};

export const entryPoints: readonly EntryPoint[] = Object.entries(manifest.exports).flatMap(([path, target]) =>
  typeof target === 'string'
    ? []
    : {
        name: `kvorum${path.slice(1)}`,
        source: root + target.default.replace(/^\.\/dist\/(.*)\.js$/, 'src/$1.ts'),
        page: `api${path.slice(1).replaceAll('/', '-')}.md`,
      },
);

const program = ts.createProgram(
  entryPoints.map(({ source }) => source),
  {
    module: ts.ModuleKind.NodeNext,
    target: ts.ScriptTarget.ESNext,
    lib: ['lib.esnext.d.ts'],
    types: [],
    strict: true,
  },
);
const checker = program.getTypeChecker();

/** The exports of an entry point by public name, in alphabetical order. */
function exportsOf({ source }: EntryPoint): [name: string, symbol: ts.Symbol][] {
  const file = program.getSourceFile(source);
  const module = file && checker.getSymbolAtLocation(file);
  if (module === undefined) throw new Error(`${source} is not a module`);
  return checker
    .getExportsOfModule(module)
    .sort((a, b) => a.name.localeCompare(b.name, 'en'))
    .map((symbol) => [symbol.name, symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol]);
}

/** The first entry point that exports a symbol documents it. */
const homes = new Map(
  entryPoints.toReversed().flatMap((entry) => exportsOf(entry).map(([, symbol]) => [symbol, entry] as const)),
);

const isExperimental = (symbol: ts.Symbol): boolean =>
  symbol.getJsDocTags(checker).some(({ name }) => name === 'experimental');

/** The exports with the tag `@experimental`, which may change in any release. */
export const experimentalExports = entryPoints.flatMap((entry) =>
  exportsOf(entry).flatMap(([name, symbol]) => (isExperimental(symbol) ? { entry, name, symbol } : [])),
);

/** Type aliases that the package does not export, with what they stand for. */
const internalAliases: Readonly<Record<string, string>> = {
  Revision: 'number',
  Millis: 'number',
  LeaseId: 'number',
  LogIndex: 'number',
  NodeId: 'string',
  PrincipalName: 'string',
};

const withoutAliases = (type: string): string =>
  type.replace(/\b[A-Z]\w+/g, (name) => internalAliases[name] ?? name).replace(/= (check\.)?noOptions/g, '= {}');

const paragraphs = (parts: readonly string[]): string => parts.filter((part) => part !== '').join('\n\n');
const block = (lines: readonly string[]): string => `\`\`\`ts\n${withoutAliases(lines.join('\n'))}\n\`\`\``;
const summaryOf = (symbol: ts.Symbol): string => ts.displayPartsToString(symbol.getDocumentationComment(checker));

function commentOf(symbol: ts.Symbol): string {
  const tags = symbol.getJsDocTags(checker).map(({ name, text }) => {
    if (name === 'experimental') return '';
    const content = ts.displayPartsToString(text).trim();
    return name === 'example' ? content : `*@${name}* ${content}`;
  });
  return paragraphs([summaryOf(symbol), ...new Set(tags)]);
}

const isInternal = (node: ts.Node): boolean => ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');

/** The source of a node up to `end`, without the `@internal` members of the types in it. */
function publicTextOf(node: ts.Node, end = node.end): string {
  const { text } = node.getSourceFile();
  let [kept, from] = ['', node.getStart()];
  const visit = (child: ts.Node): void => {
    if (child.pos >= end) return;
    if (ts.isTypeElement(child) && isInternal(child)) [kept, from] = [kept + text.slice(from, child.pos), child.end];
    else child.forEachChild(visit);
  };
  node.forEachChild(visit);
  return kept + text.slice(from, end);
}

/** The source of a declaration without its body, initializer or members. */
function signatureOf(node: ts.Declaration): string {
  let end = node.end;
  if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) end = node.members.pos - 1;
  else if (ts.isVariableDeclaration(node)) end = (node.type ?? node.name).end;
  else if (ts.isFunctionLike(node) && 'body' in node && node.body !== undefined) end = node.body.pos;
  const text = publicTextOf(node, end)
    .trim()
    .replace(/^export |;$/g, '');
  if (ts.isVariableDeclaration(node)) return `const ${text}`;
  return ts.isSourceFile(node.parent) ? text : text.replaceAll('\n  ', '\n');
}

function signaturesOf({ declarations = [] }: ts.Symbol): string[] {
  // The implementation of an overloaded function is not part of its type.
  const isImplementation = (node: ts.Declaration): boolean =>
    ts.isFunctionLike(node) && checker.isImplementationOfOverload(node) === true;
  return declarations.filter((node) => !isImplementation(node)).map(signatureOf);
}

/** The public members, except those that are documented with an exported base type or interface. */
function membersOf(owner: ts.Symbol): ts.Symbol[] {
  if (!(owner.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface))) return [];
  const statics = owner.flags & ts.SymbolFlags.Class ? checker.getTypeOfSymbol(owner).getProperties() : [];
  const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
  const isImplementer = owner.declarations?.some(
    (node) =>
      ts.isClassDeclaration(node) &&
      node.heritageClauses?.some(({ token }) => token === ts.SyntaxKind.ImplementsKeyword),
  );
  return [...checker.getDeclaredTypeOfSymbol(owner).getProperties(), ...statics].filter(
    ({ name, declarations: [node] = [] }) => {
      if (node === undefined || !node.getSourceFile().fileName.startsWith(`${root}src/`)) return false;
      if (name.startsWith('#') || ts.getCombinedModifierFlags(node) & hidden) return false;
      if (isInternal(node)) return false;
      if (isImplementer === true && ts.getJSDocCommentsAndTags(node).length === 0) return false;
      const parentName = ts.getNameOfDeclaration(node.parent as ts.Declaration);
      const parent = parentName && checker.getSymbolAtLocation(parentName);
      return parent === undefined || parent === owner || !homes.has(parent);
    },
  );
}

/** A computed name, such as `[Symbol.dispose]`, is shown as it is written. */
const nameOf = ({ name, declarations }: ts.Symbol): string =>
  ts.getNameOfDeclaration(declarations?.[0])?.getText() ?? name;

function propertyRow(property: ts.Symbol): string[] {
  const node = property.declarations?.[0];
  const typeNode = node !== undefined && 'type' in node ? (node.type as ts.TypeNode | undefined) : undefined;
  const written = typeNode && publicTextOf(typeNode);
  const type = (written ?? checker.typeToString(checker.getTypeOfSymbol(property))).replace(/\/\*\*[^]*?\*\//g, '');
  const mark = property.flags & ts.SymbolFlags.Optional ? '?' : '';
  return [code(nameOf(property) + mark), code(withoutAliases(type)), summaryOf(property)];
}

function sectionOf(name: string, symbol: ts.Symbol, entry: EntryPoint): string {
  const home = homes.get(symbol) ?? entry;
  if (home !== entry) return `### ${name}\n\nThe same as in [${code(home.name)}](${home.page}#${anchorOf(name)}).`;
  const members = membersOf(symbol);
  const methods = members.filter((member) => member.flags & ts.SymbolFlags.Method);
  const properties = members.filter((member) => !methods.includes(member));
  return paragraphs([
    `### ${name}`,
    block(signaturesOf(symbol)),
    commentOf(symbol),
    properties.length === 0 ? '' : table(['property', 'type', 'description'], properties.map(propertyRow)),
    ...methods.flatMap((method) => [`#### ${name}.${nameOf(method)}`, block(signaturesOf(method)), commentOf(method)]),
  ]);
}

export function apiPageOf(entry: EntryPoint): string {
  const exported = new Map(exportsOf(entry).filter(([, symbol]) => !isExperimental(symbol)));
  const topics = groupByTopic(entry.name, [...exported.keys()]);
  return `${paragraphs([
    `# API of ${code(entry.name)}`,
    '<!-- Generated from the doc comments by npm run docs. -->',
    ...topics.map(
      ({ title, names }) => `**${title}:** ${names.map((name) => `[${name}](#${anchorOf(name)})`).join(', ')}`,
    ),
    ...topics.flatMap(({ title, names }) => [
      `## ${title}`,
      ...names.map((name) => sectionOf(name, exported.get(name)!, entry)),
    ]),
  ])}\n`;
}

export function experimentalSections(): string {
  return paragraphs(experimentalExports.map(({ name, symbol, entry }) => sectionOf(name, symbol, entry)));
}
