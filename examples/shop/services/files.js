// The files that the shop's processes share outside the store, in the directory that shop.js creates.

import { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const path = (name) => join(process.env.SHOP_DIRECTORY, name);

export function appendLine(name, line) {
  appendFileSync(path(name), `${line}\n`);
}

/** Returns how often each line occurs. */
export function countLines(name) {
  const counts = new Map();
  const lines = existsSync(path(name)) ? readFileSync(path(name), 'utf8').split('\n').slice(0, -1) : [];
  for (const line of lines) counts.set(line, (counts.get(line) ?? 0) + 1);
  return counts;
}

/** A reader sees the whole file or none. */
export function writeJson(name, value) {
  writeFileSync(path(`${name}.new`), JSON.stringify(value));
  renameSync(path(`${name}.new`), path(name));
}

/** Waits until the file exists. */
export async function readJson(name) {
  while (!existsSync(path(name))) await sleep(100);
  return JSON.parse(readFileSync(path(name), 'utf8'));
}
