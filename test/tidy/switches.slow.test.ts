// Every branch on a union's kind is exhaustive. A file of its own, because it needs the type checker and is slow.

import type ts from 'typescript';
import { describe, expect, test } from 'vitest';
import { root } from './sources.js';
import { checkSwitches, createProgramOf, createSourceProgram } from './switches.js';

/** Switches over a union that is not kvorum's. */
const openSwitches = {
  'src/server/config/cluster-file.ts': "zod's kinds of issues: what is not told apart has zod's own words",
};

test('every branch on a kind fails to compile when a kind is added', () => {
  const nameOf = ({ fileName }: ts.SourceFile): string | undefined =>
    fileName.startsWith(`${root}src/`) ? fileName.slice(root.length) : undefined;
  expect(checkSwitches(createSourceProgram(root), nameOf, openSwitches)).toEqual([]);
});

describe('the check', () => {
  const prelude = `
    type Kind = 'a' | 'b' | 'c';
    declare function assertNever(value: never): never;
    declare function use(value?: unknown): void;
    declare const x: { readonly kind: Kind };
    declare const words: string;
    declare const some: Kind | undefined;
  `;
  const aboutSwitches = (code: string): string[] =>
    checkSwitches(createProgramOf('a.ts', `${prelude}\n${code}`), ({ fileName }) => fileName);

  test.each([
    ["switch (x.kind) { case 'a': use(); break; }", 'switch over x.kind'],
    ["switch (x.kind) { case 'a': use(); break; default: use(); }", 'switch over x.kind'],
    ["switch (some) { case 'a': use(); break; }", 'switch over some'],
    ["if (x.kind === 'a') use(1); else if (x.kind === 'b') use(2); else use(3);", '3 branches by x.kind'],
    ["{ if (x.kind === 'a') use(); if (x.kind === 'b') use(); if (x.kind === 'c') use(); }", '3 branches'],
    ["use(x.kind === 'a' ? 1 : x.kind === 'b' ? 2 : 3);", '3 branches by x.kind'],
  ])('reports %s', (code, words) => {
    expect(aboutSwitches(code)).toHaveLength(1);
    expect(aboutSwitches(code)[0]).toContain(words);
  });

  test.each([
    "switch (x.kind) { case 'a': case 'b': case 'c': use(); break; default: assertNever(x.kind); }",
    "switch (words) { case 'a': use(); break; default: use(); }",
    "if (x.kind === 'a') use(1); else use(2);",
    "if (words === 'a') use(1); else if (words === 'b') use(2); else use(3);",
  ])('allows %s', (code) => {
    expect(aboutSwitches(code)).toEqual([]);
  });
});
