// Reads a .env file. dotenv decodes each value. It reports no lines and skips what it cannot read, so this file splits
// the text into assignments first.

import { parse } from 'dotenv';
import { FileError, quote, type FileEntry } from './entries.js';

const namePattern = /^\s*(?:export\s+)?([\w.-]+)(?:\s*=|:(?=\s))/;
const blankOrCommentPattern = /^\s*(?:#|$)/;

export function* readEnv(text: string): Generator<FileEntry, void> {
  const lines = text.split('\n');
  for (let at = 0; at < lines.length; at++) {
    const [line = '', lineNumber] = [lines[at], at + 1];
    if (blankOrCommentPattern.test(line)) continue;
    const [assignment = '', key] = namePattern.exec(line) ?? [];
    if (key === undefined) {
      throw new FileError(
        lineNumber,
        'expected NAME=value, with letters, digits, _, . or - in the name, or a # comment',
      );
    }
    const parts = [line.slice(assignment.length)];
    const [, mark] = /^\s*(["'`])/.exec(parts[0] ?? '') ?? [];
    if (mark !== undefined) {
      for (let rest = line.slice(line.indexOf(mark) + 1); !hasClosingQuote(rest, mark, at + 1, key); parts.push(rest)) {
        if (++at === lines.length) throw new FileError(lineNumber, `the value of ${quote(key)} has no closing ${mark}`);
        rest = lines[at] ?? '';
      }
    } else if (/^(?:[^#]*[^#\s])?#/.test(parts[0] ?? '')) {
      // dotenv ends the value there, but shells and Docker do not.
      const advice = 'put the value in quotes, or a space before a comment';
      throw new FileError(lineNumber, `the # in the value of ${quote(key)} may or may not start a comment; ${advice}`);
    }
    yield { key, value: parse(`V=${parts.join('\n')}`)['V'] ?? '', lineNumber };
  }
}

/** Whether a quoted value ends in `line`. Throws if more than a comment follows it. */
function hasClosingQuote(line: string, mark: string, lineNumber: number, key: string): boolean {
  for (let at = line.indexOf(mark); at >= 0; at = line.indexOf(mark, at + 1)) {
    const isEscaped = line[at - 1] === '\\';
    // In '...' a backslash escapes nothing, so a Windows path can end with one.
    if (blankOrCommentPattern.test(line.slice(at + 1)) && (!isEscaped || mark === "'")) return true;
    if (isEscaped) continue;
    throw new FileError(lineNumber, `text follows the closing ${mark} of ${quote(key)}; check the value's quotes`);
  }
  return false;
}
