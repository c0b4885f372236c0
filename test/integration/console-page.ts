// The browser page that the console's tests share, and the steps that they take on it.

import type { Browser, Locator, Page } from 'playwright-core';
import { waitTimeoutMs } from '../waiting.js';

export let page: Page;
/** Script errors, violations of the content security policy, and requests to other hosts. */
export const problems: string[] = [];

export const region = (name: string): Locator => page.getByRole('region', { name, exact: true });
export const dialog = (): Locator => page.locator('dialog[open]').last();
export const editor = (): Locator => page.getByLabel('Your version');

export function click(name: string | RegExp, within: Page | Locator = page): Promise<void> {
  return within.getByRole('button', { name, exact: true }).first().click();
}

export function shows(text: string | RegExp, within: Page | Locator = page): Promise<void> {
  return within.getByText(text).first().waitFor();
}

export async function go(fragment: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(fragment)}`);
}

export async function confirm(verb: string): Promise<void> {
  await click(verb, dialog());
  await page.locator('dialog[open]').waitFor({ state: 'detached' });
}

export async function open(url: string): Promise<void> {
  await page.goto('about:blank');
  await page.goto(url);
}

export async function startEditing(key: string, text: string): Promise<void> {
  await go(`#/keys?key=${key}`);
  await page.getByLabel('Allow changes').check();
  await region('Selection').getByRole('heading', { name: key }).waitFor();
  await click('Edit');
  await editor().fill(text);
}

export async function openPage(browser: Browser): Promise<void> {
  page = await browser.newPage({ viewport: { width: 1280, height: 880 }, reducedMotion: 'reduce' });
  page.setDefaultTimeout(waitTimeoutMs);
  page.on('pageerror', (error) => problems.push(error.stack ?? error.message));
  page.on('console', (message) => /Security Policy/.test(message.text()) && problems.push(message.text()));
  page.on('request', (request) => new URL(request.url()).hostname !== '127.0.0.1' && problems.push(request.url()));
  page.on('dialog', (opened) => {
    if (opened.type() !== 'beforeunload') problems.push(`a script opened a dialog: ${opened.message()}`);
    void opened.accept();
  });
}

/** The matching requests wait until the returned function is called. */
export async function holdRequests(pattern: RegExp): Promise<() => void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  await page.route(pattern, (route) => promise.then(() => route.continue()));
  return resolve;
}
