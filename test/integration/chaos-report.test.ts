// The chaos report in Chromium. KVORUM_SCREENSHOTS=<directory> keeps the screenshots.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { evidence, fault, loadFromNs } from '../chaos/evidence.js';
import { runWithText, hostile, report } from '../chaos/reports.js';
import { Browser } from './browser.js';
import { describeWithProgram } from './programs.js';

describeWithProgram('chromium', 'the chaos report in a browser', (browserPath) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-report-'));
  let browser: Browser;

  beforeAll(async () => {
    browser = await Browser.start(browserPath);
  });

  afterAll(async () => {
    await browser.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const page = (html: string): string => {
    const path = join(directory, 'report.html');
    writeFileSync(path, html);
    return pathToFileURL(path).href;
  };

  const hostileRun = runWithText(`${hostile} ${'long'.repeat(100)}`);

  test.each([
    [360, 'light', 'sound', {}],
    [1_280, 'dark', 'sound', {}],
    [360, 'dark', 'hostile', hostileRun],
    [1_280, 'light', 'hostile', hostileRun],
  ] as const)('%i pixels, %s, %s: renders without overflow or errors', async (width, scheme, name, part) => {
    const view = await browser.open(page(report(part)), width, 900, scheme);
    const found = await view.evaluate(`(() => {
      const canvas = document.getElementById('timeline');
      const pixels = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data;
      const colours = new Set();
      for (let at = 0; at < pixels.length; at += 4) {
        if (pixels[at + 3] === 255) colours.add(pixels.slice(at, at + 3).join());
      }
      return {
        drawn: document.documentElement.dataset.timeline,
        beyond: document.documentElement.scrollWidth - document.documentElement.clientWidth,
        title: document.title,
        colours: colours.size,
        images: document.images.length,
      };
    })()`);
    expect(found).toMatchObject({ drawn: 'drawn', beyond: 0, images: 0 });
    expect((found as { title: string }).title).toMatch(/^kvorum chaos: /);
    expect((found as { colours: number }).colours).toBeGreaterThan(5);
    expect(view.problems).toEqual([]);
    const picture = await view.screenshot();
    expect(picture.subarray(1, 4).toString()).toBe('PNG');
    const keep = process.env['KVORUM_SCREENSHOTS'];
    if (keep !== undefined) writeFileSync(join(keep, `report-${name}-${width}-${scheme}.png`), picture);
  });

  test('zooms by button, by key and to a fault, and describes what is under the pointer', async () => {
    const view = await browser.open(page(report()), 1_280, 900, 'light');
    const picture = `document.getElementById('timeline').toDataURL()`;
    const settle = `new Promise((done) => {
      requestAnimationFrame(() => requestAnimationFrame(() => done(${picture})));
    })`;
    const whole = await view.evaluate(settle);
    const zoomed = await view.evaluate(`document.querySelector('[data-zoom="0.5"]').click(); ${settle}`);
    expect(zoomed).not.toBe(whole);
    const press = (key: string): string =>
      `document.getElementById('timeline').dispatchEvent(new KeyboardEvent('keydown', { key: '${key}' }));
      ${settle}`;
    expect(await view.evaluate(press('0'))).toBe(whole);
    expect(await view.evaluate(press('+'))).not.toBe(whole);
    await view.evaluate(press('0'));
    expect(await view.evaluate(`document.querySelector('[data-show]').click(); ${settle}`)).not.toBe(whole);
    await view.evaluate(press('0'));
    const reported = await view.evaluate(`(() => {
      const canvas = document.getElementById('timeline'), box = canvas.getBoundingClientRect();
      const at = { clientX: box.left + 64 + (box.width - 72) * 2 / 9.1, clientY: box.top + 12 };
      canvas.dispatchEvent(new PointerEvent('pointermove', at));
      return document.getElementById('readout').textContent;
    })()`);
    expect(reported).toBe('fault 1, kill: SIGKILL to n1 (at 0:01.00, 2.0 s)');
  });

  test('filters the history by key, keeps the faults, and shows keys and values as text', async () => {
    const changes = ['stock', hostile, 'stock/2'].map((key, index) => {
      return { atNs: loadFromNs + index * 1e9, revision: 100 + index, key, value: hostile, hasLease: false };
    });
    const view = await browser.open(
      page(report({ keyHistory: { changes, omittedCount: 0, gaps: [] } })),
      360,
      900,
      'light',
    );
    const filter = (text: string): Promise<unknown> =>
      view.evaluate(`(() => {
        const input = document.getElementById('key-filter');
        input.value = ${JSON.stringify(text)};
        input.dispatchEvent(new Event('input'));
        const rows = [...document.querySelectorAll('#key-history tbody tr')].filter((row) => row.offsetHeight > 0);
        return {
          revisions: rows.filter((row) => row.className === '').map((row) => row.cells[1].textContent),
          faults: rows.filter((row) => row.className === 'fault').length,
          count: document.getElementById('key-count').textContent,
          images: document.images.length,
          beyond: document.documentElement.scrollWidth - document.documentElement.clientWidth,
        };
      })()`);
    const rest = { faults: 4, images: 0, beyond: 0 };
    expect(await filter('stock')).toEqual({ revisions: ['100', '102'], count: '2 of 3 changes', ...rest });
    expect(await filter('<img')).toEqual({ revisions: ['101'], count: '1 of 3 changes', ...rest });
    expect(view.problems).toEqual([]);
  });

  test('opens on the keys that the failed check printed', async () => {
    const keys = ['orders/1', 'orders/12', 'stock', 'restock'];
    const changes = keys.map((key) => ({ atNs: loadFromNs, revision: 100, key, value: '1', hasLease: false }));
    const check = {
      id: 'check',
      role: 'check',
      commandLine: 'verify',
      processes: [{ fromNs: 0, toNs: 1, outcome: 'failed', description: 'exited with code 1' }],
      lines: [{ atNs: 0, text: '"orders/12" has no stock.' }],
      omittedLineCount: 0,
      connectionCount: 1,
    } as const;
    const html = report({ keyHistory: { changes, omittedCount: 0, gaps: [] }, programs: [check] });
    const view = await browser.open(page(html), 360, 900, 'light');
    const shown = `[...document.querySelectorAll('#key-history tbody tr:not([class], [hidden])')].map((row) => row.cells[2].textContent)`;
    expect(await view.evaluate(shown)).toEqual(['orders/12', 'stock']);
    expect(await view.evaluate(`document.getElementById('printed-keys').click(); ${shown}`)).toEqual(keys);
  });

  test("shows the user's keys first, and the kit's on request", async () => {
    const keys = [`mails/q/3/${'0'.repeat(20)}`, 'mails/t/1', 'mails/total', 'other/t/1'];
    const changes = keys.map((key) => ({ atNs: loadFromNs, revision: 100, key, value: '1', hasLease: false }));
    const html = report({ keyHistory: { changes, omittedCount: 0, gaps: [] }, programChangeCount: 3 });
    expect(html).toContain('4 changes in the whole run. The verdict counts 3 of them');
    const view = await browser.open(page(html), 360, 900, 'light');
    const shown = `[...document.querySelectorAll('#key-history tbody tr:not([class], [hidden])')].map((row) => row.cells[2].textContent)`;
    expect(await view.evaluate(shown)).toEqual(keys.slice(2));
    expect(await view.evaluate(`document.getElementById('kit-keys').click(); ${shown}`)).toEqual([
      ...keys.slice(2),
      ...keys.slice(0, 2),
    ]);
  });

  test('names a fault and a term on the timeline only where the name fits', async () => {
    const fromNs = loadFromNs + 2e9;
    const [phase, ...phases] = evidence().statePeriods;
    if (phase === undefined) throw new Error('there is a phase');
    // About 50 pixels: enough for "term 2", but not for a nine-digit number.
    const short = { ...phase, term: 123_456_789, fromNs, toNs: fromNs + 4e8 };
    const narrow = fault({ kind: 'flapping', words: 'n1', fromNs, toNs: fromNs + 3e8 });
    const run = { faults: [narrow, fault()], statePeriods: [short, ...phases] };
    const view = await browser.open(page(report(run)), 1_280, 900, 'light');
    const drawnAfter = (action: string): string => `(() => {
      const texts = [], draw = CanvasRenderingContext2D.prototype.fillText;
      CanvasRenderingContext2D.prototype.fillText = function (text, ...place) {
        texts.push(text);
        return draw.call(this, text, ...place);
      };
      ${action};
      return new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(texts))));
    })()`;
    const key = `new KeyboardEvent('keydown', { key: '0' })`;
    const press = `document.getElementById('timeline').dispatchEvent(${key})`;
    const whole = await view.evaluate(drawnAfter(press));
    expect(whole).toContain('kill');
    expect(whole).not.toContain('flapping');
    expect(whole).toContain('term 3');
    expect(whole).not.toContain('term 123456789');
    const show = `[...document.querySelectorAll('tr')].find((row) => /flapping/.test(row.textContent))
        .querySelector('[data-show]').click()`;
    const near = await view.evaluate(drawnAfter(show));
    expect(near).toContain('flapping');
    expect(near).toContain('term 123456789');
  });
});
