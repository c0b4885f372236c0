// Finds the doc comments that describe the fields of the cluster file.

import { readdirSync, readFileSync } from 'node:fs';
import ts from 'typescript';
import { root } from './markdown.js';

const directory = `${root}src/server/config`;

/** The comments of properties by `<top-level declaration>.<property>`, such as `EtcdConfig.listen`. */
const comments = new Map<string, string>();

function collectComments(node: ts.Node, declaration?: string): void {
  if (ts.isInterfaceDeclaration(node) || ts.isVariableDeclaration(node)) declaration ??= node.name.getText();
  if (ts.isPropertySignature(node) || ts.isPropertyAssignment(node)) {
    const text = ts.getTextOfJSDocComment(ts.getJSDocCommentsAndTags(node).find(ts.isJSDoc)?.comment);
    if (text !== undefined) comments.set(`${declaration}.${node.name.getText()}`, text);
  }
  node.forEachChild((child) => collectComments(child, declaration));
}

for (const file of readdirSync(directory).filter((name) => name.endsWith('.ts'))) {
  const text = readFileSync(`${directory}/${file}`, 'utf8');
  collectComments(ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true));
}

/** The doc comment of a field in its schema, or else in the interface of its section. Throws if there is none. */
export function settingComment(path: string): string {
  const section = /^(\w+)\./.exec(path)?.[1] ?? 'clusterFile';
  const name = path.slice(path.lastIndexOf('.') + 1);
  const typeName = section.replace(/^./, (initial) => initial.toUpperCase());
  for (const declaration of [`${section}Schema`, `${typeName}Config`, `${typeName}Files`]) {
    const comment = comments.get(`${declaration}.${name}`);
    if (comment !== undefined) return comment;
  }
  throw new Error(`the setting ${path} has no description: give it a doc comment in ${section}Schema`);
}
