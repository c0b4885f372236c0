// Extracts the examples from documentation pages verbatim.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('../..', import.meta.url));

/** The text of a page, by its path below docs/. */
export function readPage(path: string): string {
  return readFileSync(join(root, 'docs', path), 'utf8');
}

/** The part of a page from a second-level heading to the next one. */
export function sectionOf(page: string, heading: string): string {
  const section = page.split('\n## ').find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`the page has no section "${heading}"`);
  return section;
}

/** The fenced code blocks of a page in the given language. */
export function blocksOf(page: string, language: string): string[] {
  const pattern = new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, 'gm');
  return [...page.matchAll(pattern)].map((match) => match[1] ?? '');
}

/** The example with the endpoints of `kvorum dev` replaced by those of a cluster. */
export function withEndpoints(example: string, endpoints: readonly string[]): string {
  return endpoints.reduce((text, endpoint, index) => text.replaceAll(`127.0.0.1:740${index + 1}`, endpoint), example);
}
