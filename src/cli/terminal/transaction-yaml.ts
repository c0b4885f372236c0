// Prevents YAML syntax from silently changing the keys and values in a transaction file. Unquoted text that
// YAML would shorten is rejected. A key or value that YAML would read as a number or a boolean is kept
// exactly as written.

import {
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  visit,
  type Document,
  type Pair,
  type Scalar,
} from 'yaml';
import { stepKindNames } from '../../client/transactions/operations.js';

/** Throws an error for the given offset in the file. */
export type RejectFunction = (offset: number, message: string) => never;

/** Reports a warning for the given offset in the file. */
export type ReportFunction = (offset: number, message: string) => void;

/** Fields that hold a key or a part of one. */
const keyFields = new Set([
  ...stepKindNames.filter((kind) => kind !== 'range' && kind !== 'transaction'),
  'key',
  'prefix',
  'start',
  'end',
]);

/** In an increment, `min` and `max` are its bounds. */
export function isKeyField(name: string, isIncrement: boolean): boolean {
  return keyFields.has(name) && !(isIncrement && (name === 'min' || name === 'max'));
}

export const compareOperators = new Set(['=', '!=', '<', '>']);
/**
 * Matches what follows the `#` in `issue #42` or `color #ff0000`. That is probably part of the value, because
 * YAML comments rarely start that way.
 */
export const valueLikeCommentPattern = /^(?:\d|[0-9a-f]{6}\b)/i;
const jsonCommentPattern = /(?:\s|^[\d.-]+|^true|^false)\/[/*]/;
const base64Pattern = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/;

export const quotingAdvice = 'if this is text, put it in quotes';

/**
 * Rejects YAML tags, anchors and aliases that were probably meant as the first word of a value, such as
 * `!urgent`. With `warn`, an unused anchor that is followed by a value is only reported.
 */
export function checkSyntax(document: Document, reject: RejectFunction, warn?: ReportFunction): void {
  const unusedAnchors = new Set<Scalar>();
  visit(document, {
    Node(_key, node, ancestors) {
      const offset = node.range?.[0] ?? 0;
      if (isAlias(node)) {
        const target = node.resolve(document);
        if (target === undefined) reject(offset, `*${node.source} is a YAML alias without an anchor; ${quotingAdvice}`);
        if (ancestors.includes(target)) reject(offset, `the YAML alias *${node.source} is inside its own anchor`);
        if (isScalar(target)) unusedAnchors.delete(target);
      } else if (isScalar(node)) {
        if (node.anchor !== undefined) unusedAnchors.add(node);
        if (node.tag === '!') reject(offset, `! is a YAML tag; ${quotingAdvice}`);
        const isBinary = node.value instanceof Uint8Array;
        if (isBinary && !base64Pattern.test(node.source?.replace(/\s/g, '') ?? ''))
          reject(offset, '!!binary must be followed by base64');
      }
    },
  });
  for (const node of unusedAnchors) {
    const offset = node.range?.[0] ?? 0;
    const problem = `&${node.anchor} is a YAML anchor that no alias uses`;
    if (warn === undefined || isOmitted(node)) reject(offset, `${problem}; ${quotingAdvice}`);
    warn(offset, `${problem}, so it is not part of the value; ${quotingAdvice}`);
  }
}

/** Whether nothing is written where a value could be. An empty string in quotes is a value. */
export function isOmitted(node: unknown): boolean {
  return node === null || (isScalar(node) && node.type === 'PLAIN' && node.source === '');
}

/** Keeps `007`, `1.10` and `true` as text where text is expected, and integers above 2^53 exact. */
export function preserveScalarText(document: Document, reject: RejectFunction): void {
  visit(document, {
    Pair(_key, pair, ancestors) {
      const node = isAlias(pair.value) ? pair.value.resolve(document) : pair.value;
      const name = pairKey(pair);
      if (!expectsText(pair, ancestors)) {
        if (isScalar(node) && isLargeInteger(node.value, node.source)) node.value = BigInt(node.source ?? '');
        return;
      }
      const offset = (isNode(pair.key) ? pair.key.range?.[0] : undefined) ?? 0;
      if (isScalar(node) && node.type === 'PLAIN' && valueLikeCommentPattern.test(node.comment ?? '')) {
        reject(
          offset,
          `${name} would end before #${node.comment?.split(/\s/)[0]}, which YAML reads as a comment; ${quotingAdvice}`,
        );
      } else if (
        isScalar(node) &&
        node.type === 'PLAIN' &&
        jsonCommentPattern.test(node.source ?? '') &&
        isInBraces(ancestors)
      ) {
        reject(
          offset,
          `${name} would include what looks like a comment, because the file is not valid JSON; ${quotingAdvice}`,
        );
      } else if (isScalar(node) && (typeof node.value === 'number' || typeof node.value === 'boolean')) {
        node.value = node.source;
      } else if (node === null || (isScalar(node) && node.value === null)) {
        reject(offset, `${name} is empty, null or only a # comment; ${quotingAdvice}`);
      } else if (isCollection(node) && !mayBeCollection(name, ancestors)) {
        reject(offset, `${name} must be text, not ${isMap(node) ? 'a mapping' : 'a list'}; ${quotingAdvice}`);
      }
    },
  });
}

function expectsText(pair: Pair, ancestors: readonly unknown[]): boolean {
  const name = pairKey(pair);
  if (compareOperators.has(name)) return parentField(ancestors) === 'value';
  const step = ancestors.at(-1);
  if (name !== 'value') return isKeyField(name, isMap(step) && step.has('increment'));
  return !(isMap(step) && (step.has('min') || step.has('max')));
}

/**
 * Whether the field may hold a YAML collection instead of text: `delete` accepts a range, and the `value` of
 * a compare accepts a relation such as `<`.
 */
function mayBeCollection(name: string, ancestors: readonly unknown[]): boolean {
  return name === 'delete' || (name === 'value' && parentField(ancestors) === 'compare');
}

function isInBraces(ancestors: readonly unknown[]): boolean {
  const parent = ancestors.at(-1);
  return isMap(parent) && parent.flow === true;
}

function isLargeInteger(value: unknown, source = ''): boolean {
  return typeof value === 'number' && !Number.isSafeInteger(value) && /^[-+]?\d+$/.test(source);
}

function parentField(ancestors: readonly unknown[]): string {
  return pairKey(ancestors.findLast((ancestor) => isPair(ancestor)));
}

function pairKey(pair: unknown): string {
  return isPair(pair) && isScalar(pair.key) ? String(pair.key.value) : '';
}
