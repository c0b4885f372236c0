// The HTML of the chaos report: its content, that it is self-contained, and that outside text stays text.

import { describe, expect, test } from 'vitest';
import { escapeHtml, toScriptSafeJson } from '../../src/chaos/report/html.js';
import { formatNumber } from '../../src/chaos/format.js';
import { renderReport } from '../../src/chaos/report/report.js';
import { describeSampling, buildTimelineData } from '../../src/chaos/report/data.js';
import type { TimelineData } from '../../src/chaos/report/timeline-format.js';
import type { ChaosEvidence } from '../../src/chaos/run.js';
import { evaluateRun } from '../../src/chaos/verdict.js';
import { busyEvidence, evidence, fault, operation, staleOperations } from './evidence.js';
import { runWithText, hostile, report, script } from './reports.js';

/** Hostile values for a key, a node name or a message. */
const hostileTexts = {
  'an element in a quoted attribute': hostile,
  'an attribute in single quotes': `' onmouseover='${script}' x='`,
  'the end of the style and the page': `</style></main></body></html><script>${script}</script>`,
  'the beginning of a comment': '<!--<script>',
  'the end of a title': `</title><svg onload="${script}">`,
  'entities and templates': '&lt;img src=x&gt;&#60;b&#62;${1}`',
  'what is not seen': 'a\u0000b\u001b]0;c\u0007d\u2028e\u2066f\u200bg\ufeff\u0085\u00ad',
} as const;

/** The page's tags and attribute names as a browser parses them, without text or values. */
function skeleton(html: string): string[] {
  const body = html.replace(/(<script[^>]*>)[^]*?<\/script>/g, '$1</script>');
  return (body.match(/<[!/a-z](?:"[^"]*"|'[^']*'|[^"'>])*>/gi) ?? []).map((tag) =>
    tag.replace(/"[^"]*"|'[^']*'/g, '""'),
  );
}

describe('the report', () => {
  test('shows the verdict first, then statistics, timeline, charts, checks and faults', () => {
    const html = report();
    const order = [
      '<h1>No violation was found, but coverage is low: 9 operations through 2 faults',
      '<dl class="facts">',
      '<h2>Timeline</h2>',
      '<h3>Throughput</h3>',
      '<h3>Latency</h3>',
      '<h3>Leaders by term</h3>',
      '<h2>How much was tested</h2>',
      '<h2>What was checked</h2>',
      '<h2>2 faults</h2>',
      'kvorum chaos --seed 7 --nodes 3 --seconds 8 --clients 2 --keys 1',
    ];
    const places = order.map((text) => html.indexOf(text));
    expect(
      places.every((place) => place > 0),
      JSON.stringify(places),
    ).toBe(true);
    expect(places).toEqual([...places].sort((a, b) => a - b));
    expect(html).not.toContain('<h2>Proof');
    expect(html).toContain('<dd>2<small>1 more skipped</small>');
    expect(report({ faults: [fault()] })).toContain('<dd>1<small>none skipped</small>');
    // Acknowledged, unknown, and the longest time without a write: from 180 ms to 5,215 ms.
    for (const figure of ['<dd>7<small>', '<dd>1<small>', '<dd>5.0 s<small>']) expect(html).toContain(figure);
  });

  test('shows and explains the minimal proof of a violation', () => {
    const html = report({ operations: staleOperations() });
    expect(html).toContain('A guarantee was broken: linearizable');
    expect(html).toContain('Proof: linearizable');
    expect(html).toMatch(/<ol class="order"><li>/);
    expect(html).toContain('get &quot;chaos/x/0/1&quot;');
    expect(html).toContain('part of the proof');
    expect(report()).not.toContain('part of the proof');
    expect(html.indexOf('<h2>Proof')).toBeLessThan(html.indexOf('<h2>Timeline</h2>'));
  });

  test('loads no external resource', () => {
    for (const html of [report(), report({ operations: staleOperations() })]) {
      expect(html).not.toMatch(/(src|href)\s*=|@import|url\(|https?:|<link|<iframe/i);
      expect(html).toContain("default-src 'none'");
    }
  });

  test.each(Object.entries(hostileTexts))('escapes untrusted text: %s', (_, text) => {
    const html = report(runWithText(text));
    expect(skeleton(html)).toEqual(skeleton(report(runWithText('harmless'))));
    expect(html.match(/<script/g)).toHaveLength(3);
    expect(html.match(/<\/script>/g)).toHaveLength(3);
    // No invisible or bidirectional control character remains.
    expect(html).not.toMatch(/[^\P{C}\n]/u);
  });

  test('shows a green pass only when coverage is sufficient', () => {
    const head = (seen: ChaosEvidence): string => renderReport(seen, evaluateRun(seen)).replace(/<dl[^]*/, '');
    expect(head(busyEvidence())).toMatch(/class="verdict holds">\s*<p class="sign">✓ passed</);
    expect(head(busyEvidence())).not.toContain('"verdict undecided"');
    expect(head(evidence())).toMatch(/class="verdict undecided">\s*<p class="sign">– passed with low coverage/);
    expect(head(evidence())).not.toContain('"verdict holds"');
  });

  test('reports a run that was interrupted, did nothing, or did not recover', () => {
    const empty = {
      operations: [],
      lockRecords: [],
      leaseRecords: [],
      faults: [],
      statePeriods: [],
      leadershipPeriods: [],
      finalRevision: 0,
    };
    expect(report({ ...empty, isInterrupted: true, convergence: { kind: 'skipped' } })).toContain('Cut short');
    expect(report({ convergence: { kind: 'not', reason: 'no leader' } })).toContain('did not converge');
  });

  test('encodes every operation with its time in the timeline', () => {
    const data = buildTimelineData(evidence(), new Set());
    expect(data.clients).toEqual(['c1.1', 'c1.2', 'final']);
    expect(data.keys).toEqual(['1']);
    expect([data.oneIn, data.othersOneIn]).toEqual([1, 1]);
    const lanes = decode(data);
    expect(lanes[0]).toEqual([
      [100_000, 20_000, 1, 0],
      [900_000, 4_000_000, 17, 0],
      [5_000_000, 12_000, 1, 0],
    ]);
    expect(lanes[2]).toEqual([[9_000_000, 5_000, 0, 0]]);
  });
});

describe('a timeline with too many operations', () => {
  const outcomes = { ok: { st: 'ok' }, fail: { st: 'fail' }, unknown: { st: 'unknown' } } as const;
  /**
   * Mixes the outcomes evenly. Returns the count shown per status, the sampling note, and what remains of the
   * proof.
   */
  const shownOf = (counts: Readonly<Record<keyof typeof outcomes, number>>) => {
    const entries = Object.entries(counts) as [keyof typeof outcomes, number][];
    const operations = entries.flatMap(([status, count]) =>
      Array.from({ length: count }, (_, i) =>
        operation('c1', { op: 'put', k: 'k', v: 'v' }, (i * 8_000) / count, 1, outcomes[status]),
      ),
    );
    operations.sort((a, b) => a.call - b.call);
    const proof = new Set([3, 7, 11].map((place) => operations[place] as (typeof operations)[0]));
    const data = buildTimelineData(evidence({ operations }), proof);
    const lane = decode(data).flat();
    const shown = [0, 1, 2].map((status) => lane.filter(([, , flags = 0]) => ((flags >> 3) & 7) === status));
    const proven = lane.filter(([, , flags = 0]) => (flags & 64) !== 0);
    return { data, note: describeSampling(data), shown: shown.map(({ length }) => length), proven, lane };
  };

  test('samples successful operations first', () => {
    const few = shownOf({ ok: 1_000, fail: 200, unknown: 300 });
    expect([few.note, few.shown]).toEqual(['', [1_000, 200, 300]]);
    const { note: message, shown, proven } = shownOf({ ok: 300_000, fail: 20_000, unknown: 80_000 });
    expect(message).toBe(' It shows one in 2 successful operations; history.jsonl has them all.');
    expect(shown.slice(1)).toEqual([20_000, 80_000]);
    expect(shown[0]).toBeLessThanOrEqual(150_003);
    expect(proven).toHaveLength(3);
  });

  test('then samples failed and unknown operations evenly, to bound the page size', () => {
    const { note: message, shown, proven, lane } = shownOf({ ok: 90, fail: 150_000, unknown: 200_000 });
    const others = 'one in 2 operations that failed or have an unknown outcome';
    expect(message).toBe(` It shows ${others}; history.jsonl has them all.`);
    expect(shown[0]).toBe(90);
    expect(lane.length).toBeLessThanOrEqual(250_003);
    expect(lane.length).toBeGreaterThan(170_000);
    expect(proven).toHaveLength(3);
    // The gaps between consecutive operations, in microseconds, stay small.
    expect(lane.reduce((longest, [since = 0]) => Math.max(longest, since), 0)).toBeLessThan(1_000);
    const both = shownOf({ ok: 200_000, fail: 260_000, unknown: 0 });
    expect(both.note).toBe(` It shows one in 2 successful operations and ${others}; history.jsonl has them all.`);
    expect(both.lane.length).toBeLessThanOrEqual(250_003);
  });
});

/** Decodes each client's operations: time since the previous one, duration, flags and key. */
function decode({ clients, operations }: TimelineData): number[][][] {
  const bytes = Buffer.from(operations, 'base64');
  let place = 0;
  const next = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = bytes[place++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  };
  const lanes = clients.map(() => Array.from({ length: next() }, () => [next(), next(), next(), next()]));
  expect(place).toBe(bytes.length);
  return lanes;
}

test('numbers and HTML text are formatted for display', () => {
  expect([0, 999, 1_000, 1_234_567].map(formatNumber)).toEqual(['0', '999', '1,000', '1,234,567']);
  expect(escapeHtml(`<a b="c">'&\u0007`)).toBe('&lt;a b=&quot;c&quot;&gt;&#39;&amp;\\u0007');
  expect(toScriptSafeJson({ a: '</script>' })).toBe('{"a":"\\u003c/script>"}');
});
