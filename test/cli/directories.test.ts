// Tests that output paths are checked before the work starts.

import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { lstatSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { UsageError } from '../../src/cli/terminal/exit-codes.js';
import { checkFile, checkDirectory, makeDirectory } from '../../src/cli/terminal/directories.js';

let root: string;
let file: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-folders-'));
  file = join(root, 'file');
  writeFileSync(file, 'mine');
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

describe('a directory', () => {
  test('is created with its missing parents, and may already exist', () => {
    const path = join(root, 'a', 'b', 'c');
    makeDirectory('--out', path);
    makeDirectory('--out', path);
    expect(lstatSync(path).isDirectory()).toBe(true);
  });

  test('is checked without leaving anything behind', () => {
    checkDirectory('--out', join(root, 'a', 'b'));
    mkdirSync(join(root, 'there'));
    checkDirectory('--out', join(root, 'there'));
    expect(readdirSync(root)).toEqual(['file', 'there']);
    expect(readdirSync(join(root, 'there'))).toEqual([]);
  });

  test.each([makeDirectory, checkDirectory])('is rejected if a file is in its path', (act) => {
    expect(() => act('--out', file)).toThrow(UsageError);
    expect(() => act('--out', file)).toThrow(`--out ${file} is a file; give a new or empty directory`);
    expect(() => act('--out', join(file, 'x', 'y'))).toThrow(`is under ${file}, which is a file`);
    expect(() => act('--out', join(root, 'n'.repeat(300)))).toThrow(/ENAMETOOLONG/);
    expect(readFileSync(file, 'utf8')).toBe('mine');
  });

  // Node's recursive mkdir never returns for this path.
  test.runIf(existsSync('/proc/self'))('is rejected where it cannot be created', () => {
    expect(() => makeDirectory('--out', '/proc/xx/yy')).toThrow(/--out \/proc\/xx\/yy cannot be created: ENOENT/);
    expect(() => checkDirectory('--out', '/proc/xx')).toThrow(/--out \/proc\/xx cannot be written: ENOENT/);
  });
});

describe('a file', () => {
  test('is checked without being changed or created', () => {
    checkFile('--trace-json', file);
    checkFile('--trace-json', join(root, 'new'));
    symlinkSync(join(root, 'target'), join(root, 'link'));
    checkFile('--trace-json', join(root, 'link'));
    expect(readFileSync(file, 'utf8')).toBe('mine');
    expect(existsSync(join(root, 'new'))).toBe(false);
    expect(lstatSync(join(root, 'link')).isSymbolicLink()).toBe(true);
  });

  test('is rejected with the errno', () => {
    expect(() => checkFile('--trace-json', root)).toThrow(/^--trace-json .* cannot be written: EISDIR/);
    expect(() => checkFile('--trace-json', join(root, 'no', 'x'))).toThrow(/ENOENT/);
    expect(() => checkFile('--trace-json', join(file, 'x'))).toThrow(/ENOTDIR/);
  });
});
