// npm run bench:run -- console: measures the web console in headless Chromium, against `npm start`. Needs chromium
// in CHROMIUM_BIN or /usr/bin. Takes about 60 s.
//
//   npm run bench:run -- console [--keys 1000000] [--rate 5000] [--seconds 10] [--nodes 1]
//
// size: the gzipped bytes that a browser loads.
// tree: the time from the start of navigation until the first level is drawn, and from a click until a directory's
// level is. Half of the keys are in one flat directory, and half in 1,000 subdirectories of another.
// writes: the page shows a directory and one of its keys while a client writes to it at `--rate`. A timer in the page
// measures how long its main thread is blocked.

import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import type { Page } from 'playwright-core';
import type { KvorumClient } from '../src/client/index.js';
import { cleanUpAll, connectTo } from '../test/e2e/processes.js';
import { npmStart, startBrowser } from '../test/integration/console-setup.js';
import { aWhile } from '../test/waiting.js';
import { median } from './ratios.js';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '1000000' },
    rate: { type: 'string', default: '5000' },
    seconds: { type: 'string', default: '10' },
    nodes: { type: 'string', default: '1' },
  },
});
const [keys, rate, seconds] = [Number(values.keys), Number(values.rate), Number(values.seconds)];

function printSize(): void {
  const files = ['index.html', 'console.js', 'console.css', 'icon.svg'];
  const sizes = files.map((name) => gzipSync(readFileSync(new URL(`../dist/console/${name}`, import.meta.url))).length);
  console.log(`size: ${(sizes.reduce((sum, size) => sum + size) / 1_000).toFixed(1)} kB gzipped (limit 80)`);
}

async function load(kv: KvorumClient): Promise<void> {
  const keyOf = (at: number): string => {
    const id = String(at).padStart(8, '0');
    return at < keys / 2
      ? `flat/${id}`
      : `nested/${String(Math.floor((2_000 * at) / keys) - 1_000).padStart(3, '0')}/${id}`;
  };
  for (let first = 0; first < keys; first += 5_000) {
    const length = Math.min(5_000, keys - first);
    await kv.txn({
      success: Array.from({ length }, (_, at) => ({ put: keyOf(first + at), value: `value ${first + at}` })),
    });
  }
}

/** A script that resolves with the page's clock once the tree has drawn more than `rows` rows. */
const drawn = (rows: number): string => `new Promise((resolve) => {
  const look = () => requestAnimationFrame(() =>
    document.querySelectorAll('.tree .name').length > ${rows} ? setTimeout(() => resolve(performance.now())) : look());
  look();
})`;

async function measureTree(page: Page, url: string): Promise<void> {
  const times: Record<string, number[]> = {
    'page and first level': [],
    'flat directory': [],
    'nested directory': [],
  };
  for (let round = 0; round < 5; round++) {
    await page.goto('about:blank');
    await page.goto(`${url}#/keys`, { waitUntil: 'commit' });
    times['page and first level']?.push(await page.evaluate<number>(drawn(1)));
    for (const name of ['nested', 'flat']) {
      const rows = await page.locator('.tree .name').count();
      const script = `(async () => {
        const before = performance.now();
        [...document.querySelectorAll('.tree .name')].find((row) => row.textContent === '${name}/').click();
        return (await ${drawn(rows)}) - before;
      })()`;
      times[`${name} directory`]?.push(await page.evaluate<number>(script));
    }
  }
  for (const [name, all] of Object.entries(times))
    console.log(
      `tree of ${keys} keys, ${name}: median ${median(all).toFixed(0)} ms, slowest ${Math.max(...all).toFixed(0)} ms`,
    );
}

/** Each write is a revision of its own. Returns the writes per second that were achieved. */
async function write(kv: KvorumClient): Promise<number> {
  const startedMs = performance.now();
  let [sent, done] = [0, 0];
  for (let passed = 0; passed < seconds || done < sent; passed = (performance.now() - startedMs) / 1_000) {
    for (; sent < Math.min(passed, seconds) * rate && sent - done < rate; sent++)
      void kv.put(`hot/${sent % 1_000}`, `write ${sent}`).then(() => done++);
    await aWhile(5);
  }
  return done / ((performance.now() - startedMs) / 1_000);
}

async function measureWrites(page: Page, url: string, kv: KvorumClient): Promise<void> {
  await kv.put('hot/0', 'first');
  await page.goto(`${url}#/keys?prefix=hot/&key=hot/0`);
  await page.getByText('Live').waitFor();
  await page.evaluate(`{
    window.gaps = [];
    window.updates = 0;
    let last = performance.now();
    setInterval(() => { gaps.push(performance.now() - last); last = performance.now(); }, 10);
    const changes = { subtree: true, childList: true, characterData: true };
    new MutationObserver(() => updates++).observe(document.querySelector('.tree'), changes);
  }`);
  const achieved = await write(kv);
  const { gaps, updates } = await page.evaluate<{ gaps: number[]; updates: number }>('({ gaps, updates })');
  const endedMs = performance.now();
  await kv.put('hot/0', 'the last write');
  await page.locator('pre', { hasText: 'the last write' }).waitFor();
  const behindMs = performance.now() - endedMs;
  gaps.sort((a, b) => a - b);
  const gapAt = (part: number): string => (gaps[Math.floor(part * (gaps.length - 1))] ?? 0).toFixed(0);
  console.log(`${achieved.toFixed(0)} writes/s for ${seconds} s: the tree was redrawn ${updates} times`);
  console.log(`  gaps of a 10 ms timer: median ${gapAt(0.5)} ms, p99 ${gapAt(0.99)} ms, longest ${gapAt(1)} ms`);
  console.log(`  the last write was shown after ${behindMs.toFixed(0)} ms`);
}

try {
  printSize();
  const browser = await startBrowser(`${process.env['CHROMIUM_BIN'] ?? '/usr/bin'}/chromium`);
  const { endpoints, url } = await npmStart(Number(values.nodes));
  const kv = await connectTo(endpoints);
  await load(kv);
  const page = await browser.newPage({ viewport: { width: 1280, height: 820 } });
  await measureTree(page, url);
  await measureWrites(page, url, kv);
} finally {
  await cleanUpAll();
}
