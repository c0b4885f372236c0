// Checks differences from the previous release against `test/compat/intended-differences.txt`.

import { readFileSync } from 'node:fs';

/** The listed lines, without their upgrade steps. */
export function parseIntended(text: string): string[] {
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== '' && !line.startsWith('#'));
  const isDifference = (line = ''): boolean => /^\s+(runtime|types|comparison [\w ]+): /.test(line);
  if (isDifference(lines[0])) throw new Error(`an upgrade step must precede "${lines[0]?.trim()}"`);
  const stray = lines.find((line, at) => !isDifference(line) && (/^\s/.test(line) || !isDifference(lines[at + 1])));
  if (stray !== undefined) throw new Error(`"${stray.trim()}" is neither a difference nor the upgrade step of one`);
  return lines.filter((line) => isDifference(line)).map((line) => line.trim());
}

/** Returns each difference of one check that is not listed, and each listed one that did not occur. */
export function findSurprises(
  check: 'runtime' | 'types' | `comparison ${string}`,
  differences: readonly string[],
  intended = parseIntended(readFileSync(new URL('intended-differences.txt', import.meta.url), 'utf8')),
): string[] {
  const found = differences.map((difference) => `${check}: ${difference}`);
  const listed = intended.filter((line) => line.startsWith(`${check}: `));
  return [
    ...found.filter((one) => !listed.some((line) => matches(line, one))),
    ...listed
      .filter((line) => !found.some((one) => matches(line, one)))
      .map((line) => `${line} is listed, but did not occur`),
  ];
}

function matches(pattern: string, text: string): boolean {
  return new RegExp(`^${pattern.split('*').map(RegExp.escape).join('.*')}$`).test(text);
}
