// Finds the relative links of a Markdown page, and checks their files and headings.

import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';

export interface Link {
  /** The target, relative to the root. */
  readonly path: string;
  readonly anchor: string | undefined;
}

/** A page without its fenced code blocks. */
function proseOf(root: string, page: string): string {
  return readFileSync(posix.join(root, page), 'utf8').replace(/^ *```[^]*?^ *```$/gm, '');
}

export function linksOf(root: string, page: string): Link[] {
  const prose = proseOf(root, page).replace(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)]*))?\)/g)].map(([, file = '', anchor]) => ({
    path: file === '' ? page : posix.join(posix.dirname(page), file),
    anchor,
  }));
}

/** The anchor that GitHub gives a heading. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');
}

/** Describes each link whose file or heading does not exist. */
export function checkLinks(root: string, links: readonly Link[]): string[] {
  return links.flatMap(({ path, anchor }) => {
    if (!existsSync(posix.join(root, path))) return [`${path} does not exist`];
    if (anchor === undefined) return [];
    const headings = [...proseOf(root, path).matchAll(/^#+ (.*)/gm)].map(([, text = '']) => anchorOf(text));
    return headings.includes(anchor) ? [] : [`${path} has no heading #${anchor}`];
  });
}

export function brokenLinksOf(root: string, page: string): string[] {
  return checkLinks(root, linksOf(root, page)).map((problem) => `${page}: ${problem}`);
}
