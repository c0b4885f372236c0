// Describes each log event for the reference: its level, its fields, and its messages with placeholders.

import { readFileSync, readdirSync } from 'node:fs';
import ts from 'typescript';
import type { NodeEvent } from '../../src/server/events.js';
import { logMessageFor, nodeEventKinds } from '../../src/server/observability/log-messages.js';
import { code, escaped, root } from './markdown.js';

const parse = (text: string): ts.SourceFile => ts.createSourceFile('source.ts', text, ts.ScriptTarget.Latest, true);

function descendantsOf<T extends ts.Node>(node: ts.Node, matches: (node: ts.Node) => node is T): T[] {
  const found = matches(node) ? [node] : [];
  node.forEachChild((child) => void found.push(...descendantsOf(child, matches)));
  return found;
}

/** The fields of each event kind, from the type declarations in the source files named `*events.ts`. */
function declaredFields(): Map<string, string[]> {
  const files = readdirSync(`${root}src`, { recursive: true, encoding: 'utf8' }).filter((path) =>
    /^(server|storage|transport|gateway)\b.*events\.ts$/.test(path),
  );
  const fields = new Map<string, string[]>();
  for (const path of files) {
    for (const { members } of descendantsOf(parse(readFileSync(`${root}src/${path}`, 'utf8')), ts.isTypeLiteralNode)) {
      const names = members.map(({ name }) => name?.getText() ?? '');
      const kind = members[names.indexOf('kind')];
      if (kind === undefined) continue;
      for (const { text } of descendantsOf(kind, ts.isStringLiteral))
        fields.set(
          text,
          names.filter((name) => name !== 'kind'),
        );
    }
  }
  return fields;
}

/** Every expression that a function can return. */
function resultsOf(source: string): ts.Node[] {
  const [arrow] = descendantsOf(parse(`(${source})`), ts.isArrowFunction);
  if (arrow === undefined) throw new Error(`not an arrow function: ${source}`);
  const branchesOf = (node: ts.Node): ts.Node[] => {
    if (ts.isParenthesizedExpression(node)) return branchesOf(node.expression);
    return ts.isConditionalExpression(node) ? [node.whenTrue, node.whenFalse].flatMap(branchesOf) : [node];
  };
  const returned = ts.isBlock(arrow.body)
    ? descendantsOf(arrow.body, ts.isReturnStatement).flatMap(({ expression }) => expression ?? [])
    : [arrow.body];
  return returned.flatMap(branchesOf);
}

/** A placeholder is named after the variable that it shows. */
function placeholderOf(node: ts.Node): string {
  const name = /^(\w+)(?:\.(?:join|toLocaleString)\(.*|\.(\w+))?$/.exec(node.getText());
  return `{${name?.[2] ?? name?.[1] ?? '…'}}`;
}

function templateOf(node: ts.Node): string {
  if (ts.isStringLiteralLike(node)) return node.text;
  if (!ts.isTemplateExpression(node)) return placeholderOf(node);
  return node.head.text + node.templateSpans.map((span) => placeholderOf(span.expression) + span.literal.text).join('');
}

function fieldsOf(node: ts.Node): string[] {
  return ts.isObjectLiteralExpression(node) ? node.properties.map(({ name }) => name?.getText() ?? '…') : ['…'];
}

export function logEventRows(): string[][] {
  const declared = declaredFields();
  return nodeEventKinds.toSorted().map((kind) => {
    const message = logMessageFor({ kind } as NodeEvent);
    const fields =
      message.fields === undefined
        ? (declared.get(kind) ?? ['…'])
        : resultsOf(message.fields.toString()).flatMap(fieldsOf);
    const texts = resultsOf(message.text.toString()).map(templateOf).map(escaped);
    return [
      code(kind),
      message.level,
      texts.join('<br>'),
      fields.map((name) => (name === '…' ? name : code(name))).join(', '),
    ];
  });
}
