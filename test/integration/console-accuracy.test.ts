// What the console shows is true, and a dialog says everything that its button will do. Each test starts from a new page.

import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { KvorumClient } from '../../src/client/index.js';
import { Fatal, log, task } from '../../src/kit/index.js';
import { cleanUpAll, connectTo } from '../e2e/processes.js';
import { until } from '../waiting.js';
import {
  click,
  confirm,
  dialog,
  editor,
  go,
  holdRequests,
  open,
  openPage,
  page,
  problems,
  region,
  shows,
  startEditing,
} from './console-page.js';
import { startBrowser, startDev } from './console-setup.js';
import { describeWithProgram } from './programs.js';

let kv: KvorumClient;
let url: string;

const ignore = (): void => undefined;
const text = (): Promise<string> => page.locator('main').innerText();

/** Returns the last revision. */
async function fill(prefix: string, count: number, value = 'v'): Promise<number> {
  let revision = 0;
  const size = value.length > 1_000 ? 25 : 1_000;
  for (let first = 0; first < count; first += size) {
    const numbers = Array.from({ length: Math.min(size, count - first) }, (_, at) => first + at);
    const success = numbers.map((at) => ({ put: prefix + String(at).padStart(5, '0'), value }));
    ({ revision } = await kv.txn({ success }));
  }
  return revision;
}

describeWithProgram('chromium', 'the web console', (path) => {
  beforeAll(async () => {
    const [browser, dev] = await Promise.all([startBrowser(path), startDev()]);
    url = dev.url;
    kv = await connectTo(dev.endpoints);
    await openPage(browser);
  });
  beforeEach(async () => {
    await page.setViewportSize({ width: 1280, height: 880 });
    await open(url);
    await page.getByLabel('Allow changes').check();
  });
  afterEach(async () => {
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    expect(problems.splice(0)).toEqual([]);
  });
  afterAll(cleanUpAll);

  test('names the conflict that a save overwrites, and shows it at the end of a long line', async () => {
    const line = 'word '.repeat(118);
    await kv.put('long', line);
    await startEditing('long', `mine ${line}`);
    await kv.put('long', `${line}theirs`);
    await click('Review and overwrite');
    await shows('overwrites a conflicting change', dialog());
    expect(await dialog().locator('.removed').innerText()).toContain('theirs');
    expect(await dialog().locator('.added').innerText()).toContain('mine');
  });

  test('creates the key that was searched for, and keeps an earlier draft', async () => {
    await go('#/keys?prefix=drafted');
    await click('New key');
    await editor().fill('earlier');
    await go('#/keys?key=missing');
    await click('Create it');
    await editor().fill('later');
    await click('Review and save');
    await confirm('Save');
    expect([(await kv.get('missing'))?.text(), await kv.get('drafted')]).toEqual(['later', undefined]);
    await page.getByRole('link', { name: 'new key' }).click();
    expect(await editor().inputValue()).toBe('earlier');
  });

  test('keeps the history current, takes a revision by number, and restores every key', async () => {
    const revision = await fill('stale/', 20);
    await kv.delete({ prefix: 'stale/0000' });
    await go(`#/history?prefix=stale/&revision=${revision}`);
    await shows('10 keys changed');
    await kv.delete({ prefix: 'stale/' });
    await shows('20 keys changed');
    await click('Restore all');
    await confirm('Restore');
    expect(await kv.count({ prefix: 'stale/' })).toBe(20);
    await page.getByLabel('Or a revision number').fill(String(revision - 1));
    await page.keyboard.press('Enter');
    await shows(`20 keys changed since revision ${revision - 1}`);
  });

  test('counts and restores changes beyond one page', async () => {
    for (const [prefix, count, value] of [
      ['large/', 30, 'x'.repeat(50_000)],
      ['many/', 2_999, 'v'],
    ] as const) {
      const revision = await fill(prefix, count, value);
      await kv.delete({ prefix });
      await go(`#/history?prefix=${prefix}&revision=${revision}`);
      await shows(`${count.toLocaleString('en-US')} keys changed`);
      await click('Restore all');
      await confirm('Restore');
      expect(await kv.count({ prefix })).toBe(count);
    }
  });

  test('names the commands for a prefix that is too large, before any confirmation', async () => {
    const revision = await fill('huge/', 10_001);
    await kv.delete('huge/10000');
    await kv.put('huge/z', '');
    await go(`#/history?prefix=huge/&revision=${revision}`);
    await shows(`kvorum revert --prefix huge/ --from ${revision}`);
    expect(await text()).not.toMatch(/0 keys changed|Restore all/);
    await kv.delete('huge/00000');
    await shows('At least 1 key changed');
    await kv.put('huge/00000', '');
    await go('#/keys?directory=huge/');
    await click('Delete prefix');
    await shows('kvorum delete --prefix huge/');
    expect(await dialog().count()).toBe(0);
  });

  test('restores TTLs and leases as undo does', async () => {
    const lease = await kv.lease({ ttlMs: 600_000 });
    await kv.put('ttl/gained', 'same');
    await kv.put('ttl/held', 'old');
    await kv.put('ttl/leased', 'old', { lease });
    await kv.put('ttl/longer', 'old', { ttlMs: 600_000 });
    const { revision } = await kv.put('ttl/lost', 'old', { ttlMs: 600_000 });
    await kv.put('ttl/gained', 'same', { ttlMs: 600_000 });
    await kv.put('ttl/held', 'new', { lease });
    await kv.put('ttl/leased', 'new', { ttlMs: 600_000 });
    await kv.put('ttl/longer', 'new', { ttlMs: 36_000_000 });
    await kv.put('ttl/lost', 'new', { ttlMs: 600_000 });
    await kv.txn({ success: [{ delete: 'ttl/lost' }] });
    await kv.put('ttl/lost', 'new');
    await go(`#/history?prefix=ttl/&revision=${revision}`);
    await click('Restore all');
    await shows('1 key will have no TTL', dialog());
    await shows('ttl/held', dialog());
    await confirm('Restore');
    const entries = await kv.range({ prefix: 'ttl/' }).all();
    expect(entries.map((entry) => entry.text())).toEqual(['same', 'new', 'old', 'old', 'old']);
    expect(entries.slice(0, 3).map(({ leaseId }) => leaseId)).toEqual([0, lease.id, lease.id]);
    for (const key of ['ttl/longer', 'ttl/lost']) expect((await kv.getTtl(key))?.remainingMs).toBeLessThan(700_000);
    await lease.revoke();
  });

  test('compares the last version of a page with the one before it, and shows a cut preview as text', async () => {
    for (let version = 1; version <= 21; version++) await kv.put('versions', `a${'日本語'.repeat(20)}\n${version}`);
    await go('#/keys?prefix=versions&key=versions&tab=History');
    const last = page.getByRole('article').nth(19);
    await last.waitFor();
    expect(await last.locator('.removed, .added').allTextContents()).toEqual(['1', '2']);
    await shows('versions', region('Key tree'));
    expect(await region('Key tree').locator('.preview').innerText()).toMatch(/^a[日本語]+$/);
  });

  test('keeps the focus on a pager, and leaves a page whose keys are gone', async () => {
    await fill('paged/', 101);
    await go('#/keys?prefix=paged/');
    await page.getByRole('button', { name: 'Next page' }).press('Enter');
    await shows('00100', region('Key tree'));
    const focused = await page.evaluate('document.activeElement.textContent');
    await kv.delete('paged/00100');
    await shows('00099', region('Key tree'));
    expect(focused).toBe('Next page');
  });

  test('tells long search results apart, and scrolls to a selection on a phone', async () => {
    const prefix = 'a-very-long-name-'.repeat(6);
    await fill(prefix, 30, 'selected');
    await page.setViewportSize({ width: 390, height: 600 });
    await go(`#/keys?prefix=${prefix}`);
    await click(/^….{1,10}07 /);
    await shows('selected', region('Value'));
    expect((await region('Selection').boundingBox())?.y).toBeLessThan(300);
  });

  test('lists all locks again when the search is cleared, and revokes one from its row', async () => {
    await kv.lock('locks/report', { ttlMs: 600_000 });
    await go('#/locks');
    await page.getByLabel('Lock name').fill('other');
    await page.keyboard.press('Enter');
    await shows('The lock other is not held');
    await page.getByLabel('Lock name').clear();
    await click('Revoke', region('Locks').getByRole('row', { name: 'locks/report' }));
    await confirm('Revoke');
    await shows('No lock is held');
  });

  test("shows no other tab's tasks while it waits, and no empty list for a misspelled prefix", async () => {
    await task(kv, 'mails/', { input: z.string() }).start('', { id: 'welcome' });
    await go('#/kit?kind=queue&prefix=mails/&state=ready');
    await shows('welcome');
    const release = await holdRequests(/\/v1\/kit\/tasks\?.*state=dead/);
    await click(/^dead/);
    await page.getByRole('button', { name: 'dead', pressed: true }).waitFor();
    expect(await text()).not.toMatch(/welcome|No dead letters|0 workers/);
    release();
    await shows('No dead letters');
    for (const [kind, prefix] of [
      ['queue', 'mail/'],
      ['queue', 'mails'],
      ['log', 'mails/'],
      ['service', 'api/'],
    ]) {
      await go(`#/kit?kind=${kind}&prefix=${prefix}`);
      await shows(`No ${kind} was found at ${prefix}`);
      expect(await text()).not.toMatch(/No (dead letters|followers|events|healthy)/);
    }
  });

  test('leaves the keys of a task queue to the command line', async () => {
    const { revision } = await kv.put('jobs', '');
    await task(kv, 'jobs/', { input: z.string() }).start('');
    await go(`#/history?prefix=jobs/&revision=${revision}`);
    await shows(`kvorum revert --prefix jobs/ --from ${revision} --include-kit`);
    expect(await page.getByRole('button', { name: /^Restore/ }).count()).toBe(0);
  });

  test('says before a discard which undo it leaves out', async () => {
    const refunds = task(kv, 'refunds/', { input: z.string(), attempts: 1, backoffMs: 60_000 });
    await using worker = refunds.work(async (_, { step }) => {
      await step('reserve', { run: () => 1, undo: () => Promise.reject(new Error('cannot release')) });
      throw new Fatal('declined');
    });
    worker.on('error', ignore);
    await refunds.start('');
    await go('#/kit?kind=queue&prefix=refunds/&state=stuck');
    await click('Discard');
    await shows(/leaves out the undo of .* reserve/, dialog());
  });

  test('offers the choice that the retry of a saga needs', async () => {
    let sent = 0;
    const orders = task(kv, 'orders/', { input: z.string() });
    await using worker = orders.work(async (_, { step }) => {
      await step('reserve', { run: ignore, undo: ignore });
      await step('mail', { run: () => ++sent });
      if (sent === 1) throw new Fatal('declined');
    });
    worker.on('error', ignore);
    const order = await orders.start('');
    await go('#/kit?kind=queue&prefix=orders/');
    await click('Retry');
    await dialog().getByLabel('Repeat it').waitFor();
    expect(await dialog().getByRole('button', { name: 'Retry' }).isDisabled()).toBe(true);
    await dialog().getByLabel('Repeat it').check();
    await confirm('Retry');
    await until(async () => (await order.status())?.state === 'succeeded', 'the retried saga');
    expect(sent).toBe(2);
  });

  test('shows the dead letter that blocks a follower, and the event that would be skipped', async () => {
    const payments = log(kv, 'payments/', { Paid: z.string() });
    const fail = { Paid: () => Promise.reject(new Fatal('unknown currency')) };
    await using ordered = payments.follow('billing', fail);
    await using parallel = payments.on('mailing', fail);
    for (const follower of [ordered, parallel]) follower.on('error', ignore);
    const events = ['first payment', 'second payment'].map((data) => ({ type: 'Paid', data }) as const);
    await payments.append('ada', events, { expected: 0 });
    await go('#/kit?kind=log&prefix=payments/');
    await page.getByRole('row', { name: 'mailing blocked 1 dead letter 2 events' }).waitFor();
    await click('Skip event');
    await shows('first payment', dialog());
    await click('Cancel', dialog());
    await page.getByRole('link', { name: '1 dead letter' }).click();
    await shows('unknown currency', region('Tasks of payments/c/mailing/'));
    await click(/^cancelled/);
    await shows('No cancelled tasks');
  });
});
