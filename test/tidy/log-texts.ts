// The simulator and the chaos harness must branch on a node's events, never on its log text. Otherwise
// rewording a message could silently disable a fault.

import ts from 'typescript';
import { locationOf, visit, type Source } from './sources.js';

const directories = ['src/sim/', 'src/chaos/', 'src/cli/sim/', 'src/cli/commands/chaos/', 'src/cli/commands/sim'];

/** Identifiers that hold log text. */
const texts = new Set(['message', 'msg', 'lastLine', 'logLine', 'line']);
const searches = new Set(['startsWith', 'endsWith', 'includes', 'indexOf', 'match', 'search']);
const comparisons = new Set([ts.SyntaxKind.EqualsEqualsEqualsToken, ts.SyntaxKind.ExclamationEqualsEqualsToken]);

/** Finds code that searches the text of a log line or error, or compares it with a literal. */
export function checkLogTexts(sources: readonly Source[]): string[] {
  const violations: string[] = [];
  for (const source of sources.filter(({ path }) => directories.some((directory) => path.startsWith(directory)))) {
    visit(source.tree, (node) => {
      const text = searchedBy(node) ?? comparedBy(node);
      if (text === undefined || !texts.has(lastNameOf(text))) return;
      violations.push(`${locationOf(source, node)}: goes by ${text.getText()}: go by the kind of an event`);
    });
  }
  return violations;
}

/** The text that a call searches, as in `text.startsWith(…)` or `/…/.test(text)`. */
function searchedBy(node: ts.Node): ts.Expression | undefined {
  if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return undefined;
  const { expression, name } = node.expression;
  if (searches.has(name.text)) return expression;
  return name.text === 'test' || name.text === 'exec' ? node.arguments[0] : undefined;
}

function comparedBy(node: ts.Node): ts.Expression | undefined {
  if (!ts.isBinaryExpression(node) || !comparisons.has(node.operatorToken.kind)) return undefined;
  if (ts.isStringLiteralLike(node.right)) return isEmpty(node.right) ? undefined : node.left;
  return ts.isStringLiteralLike(node.left) && !isEmpty(node.left) ? node.right : undefined;
}

function isEmpty(literal: ts.StringLiteralLike): boolean {
  return literal.text === '';
}

function lastNameOf(expression: ts.Expression): string {
  if (ts.isIdentifier(expression)) return expression.text;
  if (ts.isPropertyAccessExpression(expression)) return expression.name.text;
  const key = ts.isElementAccessExpression(expression) ? expression.argumentExpression : undefined;
  return key !== undefined && ts.isStringLiteralLike(key) ? key.text : '';
}
