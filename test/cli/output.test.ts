// What commands print: JSON of any bytes, tables that fit, log lines, progress.

import * as fc from 'fast-check';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { formatLogLine } from '../../src/local/log-lines.js';
import { alignColumns, entryToJson, fitColumns } from '../../src/cli/terminal/output.js';
import { progressBar, Progress } from '../../src/cli/terminal/progress.js';

describe('entryToJson', () => {
  const facts = { createRevision: 3, modRevision: 5, version: 2, leaseId: 0 };

  test('round-trips any bytes, as text if they are UTF-8', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 50 }), fc.uint8Array({ maxLength: 50 }), (key, value) => {
        const json = JSON.parse(JSON.stringify(entryToJson({ key, value, ...facts }))) as Record<string, string>;
        const back = (name: string): Buffer =>
          json[name] === undefined ? Buffer.from(json[`${name}Base64`] ?? '', 'base64') : Buffer.from(json[name]);
        expect(back('key').equals(Buffer.from(key))).toBe(true);
        expect(back('value').equals(Buffer.from(value))).toBe(true);
      }),
    );
  });

  test('omits the value with keysOnly', () => {
    const entry = { key: Buffer.from('a'), value: new Uint8Array(), ...facts };
    expect(entryToJson(entry, true)).toEqual({ key: 'a', ...facts });
  });
});

describe('tables and numbers', () => {
  test('columns are aligned, with numbers to the right', () => {
    const rows = [
      ['node', 'term'],
      ['n1', '7'],
      ['n10', '12'],
    ];
    expect(alignColumns(rows, [1])).toEqual(['node  term', 'n1       7', 'n10     12']);
  });

  test('columns that do not fit move to a second table, which repeats the first column', () => {
    const rows = [
      ['node', 'term', 'address', 'log'],
      ['n1', '7', 'a:1', '12 B'],
    ];
    expect(fitColumns(rows, [1, 3], 100)).toEqual(alignColumns(rows, [1, 3]));
    expect(fitColumns(rows, [1, 3], 20)).toEqual([
      'node  term  address',
      'n1       7  a:1',
      '',
      'node   log',
      'n1    12 B',
    ]);
  });

  test('a table fits any width that allows two columns, and shows every cell', async () => {
    const cell = fc.string({ minLength: 1, maxLength: 12 }).map((text) => `<${text.replace(/\s/g, '_')}>`);
    const table = fc.integer({ min: 2, max: 12 }).chain((columns) => {
      return fc.array(fc.array(cell, { minLength: columns, maxLength: columns }), {
        minLength: 2,
        maxLength: 5,
      });
    });
    await fc.assert(
      fc.property(table, fc.integer({ min: 30, max: 200 }), (rows, width) => {
        const lines = fitColumns(rows, [1], width);
        for (const line of lines) expect(line.length).toBeLessThanOrEqual(width);
        for (const text of rows.flat()) expect(lines.join('\n')).toContain(text);
      }),
    );
  });

  test('untrusted text in a cell does not break the alignment', () => {
    const rows = [
      ['n\u001b[2J', 'x'],
      ['n1', 'y'],
    ];
    expect(fitColumns(rows, [], 80)).toEqual(['n\\x1b[2J  x', 'n1        y']);
  });

  test('a progress bar stays between empty and full for any input', () => {
    expect(progressBar(0, 10, 4)).toBe('[....] 0 %');
    expect(progressBar(5, 10, 4)).toBe('[##..] 50 %');
    expect(progressBar(20, 10, 4)).toBe('[####] 100 %');
    expect(progressBar(0, 0, 4)).toBe('[####] 100 %');
  });
});

describe('readableLogLine', () => {
  test('formats JSON lines as text, and leaves other lines unchanged', () => {
    const line = JSON.stringify({ level: 40, time: 1, pid: 2, hostname: 'h', msg: 'slow disk', ms: 80 });
    expect(formatLogLine(line)).toBe('warning: slow disk (ms 80)');
    expect(formatLogLine('{"broken')).toBe('{"broken');
    expect(formatLogLine('plain words')).toBe('plain words');
  });

  test('returns one line for any message', () => {
    const line = JSON.stringify({ level: 50, msg: 'a\nn2: b', peer: '\u001b[2J' });
    expect(formatLogLine(line)).toBe('error: a\\nn2: b (peer \\x1b[2J)');
  });
});

describe('progress', () => {
  const { stderr } = process;
  const { isTTY, columns } = stderr;

  afterEach(() => {
    Object.assign(stderr, { isTTY, columns });
    vi.restoreAllMocks();
    vi.useRealTimers();
  });

  /** The output of three and a half minutes of work. */
  function written(isTerminal: boolean): string[] {
    vi.useFakeTimers();
    const pieces: string[] = [];
    vi.spyOn(stderr, 'write').mockImplementation((text) => pieces.push(String(text)) > 0);
    Object.assign(stderr, { isTTY: isTerminal, columns: 30 });
    const progress = new Progress('work', () => `on \u001b[2J${'x'.repeat(50)}`);
    vi.advanceTimersByTime(210_000);
    progress.end();
    vi.advanceTimersByTime(120_000);
    return pieces;
  }

  test('is a line a minute where there is no terminal', () => {
    const line = `work on \\x1b[2J${'x'.repeat(50)}\n`;
    expect(written(false)).toEqual(['work\n', line, line, line]);
  });

  test('is drawn in place on a terminal, in one line', () => {
    const pieces = written(true);
    expect(pieces.length).toBeGreaterThan(1_000);
    expect(pieces[0]).toBe(`\r\u001b[2K${`work on \\x1b[2J${'x'.repeat(50)}`.slice(0, 29)}`);
    expect(pieces.at(-1)).toBe('\r\u001b[2K');
  });
});
