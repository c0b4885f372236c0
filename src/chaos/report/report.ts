// Renders the report of a chaos run as one self-contained HTML file: verdict, statistics, proofs of
// violations, timeline, charts, checks and faults. The page loads no resources, and all untrusted text is
// escaped by `html.ts`.

import { readFileSync } from 'node:fs';
import { assertNever } from '../../base/assert.js';
import { formatDuration } from '../../base/units.js';
import { computeStats, type ChaosStats } from './stats.js';
import { formatCount, formatNumber, formatElapsedTime } from '../format.js';
import { escapeHtml, toScriptSafeJson } from './html.js';
import type { FaultRecord } from '../faults/injector.js';
import { faultSpecByName } from '../plan.js';
import { describeExercise } from '../program-check.js';
import { renderCharts } from './charts.js';
import { describeSampling, buildTimelineData } from './data.js';
import { renderKeyHistory } from './keys.js';
import { renderProgramLog } from './programs.js';
import { renderCounterexamples } from './proof.js';
import type { TimelineData } from './timeline-format.js';
import { reportStyle } from './style.js';
import { renderCoverage } from './coverage.js';
import type { ChaosEvidence } from '../run.js';
import type { Coverage } from '../coverage.js';
import type { Check, CheckResult, Verdict } from '../verdict.js';

/** The content security policy allows only inline style and script. */
const contentSecurityPolicy = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/** `openDataCommand` is the command that opens the nodes' data, if the run has kept it. */
export function renderReport(
  evidence: ChaosEvidence,
  verdict: Verdict,
  scenarioHtml = '',
  openDataCommand?: string,
): string {
  const stats = computeStats(evidence);
  const data = buildTimelineData(evidence, new Set(verdict.checks.flatMap(({ proof }) => proof)));
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${contentSecurityPolicy}">
<title>${escapeHtml(`kvorum chaos: ${resultSymbols[verdict.result].label}`)}</title>
<style>${reportStyle}</style>
</head>
<body><main>
${renderHeader(evidence, verdict, stats, openDataCommand)}
${renderCounterexamples(verdict.checks, evidence.loadFromNs)}${scenarioHtml}
${renderKeyHistory(evidence)}
${renderProgramLog(evidence)}
${renderTimeline(data, verdict)}
${verdict.programs.length === 0 ? '' : renderBuiltInLoad(evidence, stats, verdict.coverage)}
<section aria-label="Charts"><h2>Load</h2>${renderCharts(evidence)}</section>
${renderCoverage(verdict.coverage, stats, evidence.loadFromNs)}
<section aria-label="Checks"><h2>What was checked</h2><ul class="checks">
${verdict.checks
  .filter(({ about }) => about !== 'programs')
  .map(renderCheck)
  .join('\n')}</ul></section>
${renderFaults(evidence, stats)}
${renderFooter(evidence)}
</main>
<script type="application/json" id="timeline-data">${toScriptSafeJson(data)}</script>
<script type="module">${readFileSync(new URL('timeline.js', import.meta.url), 'utf8')}</script>
<script type="module">${readFileSync(new URL('key-filter.js', import.meta.url), 'utf8')}</script>
</body></html>
`;
}

const resultSymbols: Readonly<
  Record<CheckResult | Verdict['result'], { readonly sign: string; readonly label: string }>
> = {
  holds: { sign: '✓', label: 'passed' },
  violated: { sign: '✗', label: 'failed' },
  failed: { sign: '✗', label: 'your test failed' },
  undecided: { sign: '?', label: 'undecided' },
  skipped: { sign: '–', label: 'not checked' },
  interrupted: { sign: '–', label: 'interrupted' },
};

function renderHeader(
  evidence: ChaosEvidence,
  verdict: Verdict,
  stats: ChaosStats,
  openDataCommand: string | undefined,
): string {
  const { plan } = evidence;
  const { coverage } = verdict;
  const hasLowCoverage = verdict.result === 'holds' && !coverage.isEnough;
  const { sign, label: description } = hasLowCoverage
    ? { sign: '–', label: 'passed with low coverage' }
    : resultSymbols[verdict.result];
  const hasPrograms = verdict.programs.length > 0;
  return `<header>
<p class="brand">kvorum chaos · ${formatCount(plan.nodes, 'node')} · seed ${plan.seed}</p>
<div class="verdict ${hasLowCoverage ? 'undecided' : verdict.result}">
<p class="sign">${sign} ${escapeHtml(description)}</p>
<h1>${escapeHtml(verdict.headline)}</h1>
<p>${escapeHtml(hasPrograms ? describeExercise(evidence) : summarizeRun(evidence, stats))}</p>
</div>
${verdict.warnings.map((warning) => `<div class="verdict undecided"><p>${escapeHtml(warning)}</p></div>`).join('')}
${renderProgramChecks(verdict)}${renderOpenDataCommand(openDataCommand)}
${hasPrograms ? '' : renderLoadFacts(evidence, stats, coverage)}
</header>`;
}

function renderBuiltInLoad(evidence: ChaosEvidence, stats: ChaosStats, coverage: Coverage): string {
  return `<section aria-label="Built-in load"><h2>Built-in load</h2><p>${escapeHtml(summarizeRun(evidence, stats))}</p>
${renderLoadFacts(evidence, stats, coverage)}</section>`;
}

function renderLoadFacts(evidence: ChaosEvidence, stats: ChaosStats, coverage: Coverage): string {
  return `<div class="verdict ${coverage.isEnough ? 'holds' : 'undecided'}"><p>${escapeHtml(coverage.words)}</p></div>
<dl class="facts">${summaryRows(evidence, stats, coverage).map(renderSummaryRow).join('')}</dl>`;
}

function renderProgramChecks({ checks, programs }: Verdict): string {
  const items = programs.flatMap(({ id, role, connections, words, lastLines }) => {
    const check = checks.find(({ about, name }) => about === 'programs' && name === id);
    if (check === undefined) return [];
    const result = check.result === 'holds' && role === 'app' && connections === 0 ? 'skipped' : check.result;
    const output = lastLines.length === 0 ? '' : `<pre><code>${escapeHtml(lastLines.join('\n'))}</code></pre>`;
    return `<li class="${result}"><b><span>${resultSymbols[result].sign}</span>${escapeHtml(id)}</b>
<div><p>${escapeHtml(check.words)}</p><p class="exposure">${escapeHtml(words)}</p>${output}</div></li>`;
  });
  return items.length === 0 ? '' : `<ul class="checks programs">${items.join('\n')}</ul>`;
}

function renderOpenDataCommand(command: string | undefined): string {
  if (command === undefined) return '';
  return `<p class="kept">The data of the nodes was kept. This command starts them again, so that you can read it:</p>
<pre><code>${escapeHtml(command)}</code></pre>`;
}

/** Summarizes the run in a few sentences. */
function summarizeRun({ plan, convergence, roundTripMs = 0 }: ChaosEvidence, stats: ChaosStats): string {
  const distance = roundTripMs === 0 ? '' : ` A round trip between the nodes took at least ${roundTripMs} ms.`;
  const load =
    stats.loadSeconds === 0
      ? 'The load had not begun when the run ended.'
      : `${formatCount(stats.clients, 'client')} wrote, read and deleted a few shared keys on a ${plan.nodes}-node cluster for ${formatDuration(stats.loadSeconds * 1_000)} while faults were injected.`;
  return `${load}${distance} ${describeConvergence(convergence)}`;
}

function describeConvergence(convergence: ChaosEvidence['convergence']): string {
  switch (convergence.kind) {
    case 'converged': {
      const after = formatDuration(convergence.afterMs);
      return `All faults were then healed, and the nodes converged ${after} later.`;
    }
    case 'not':
      return `All faults were then healed, but the nodes did not converge ${convergence.reason}.`;
    case 'skipped':
      return '';
    default:
      return assertNever(convergence);
  }
}

type SummaryRow = readonly [name: string, value: string, more: string];

function summaryRows(
  { loadFromNs }: ChaosEvidence,
  stats: ChaosStats,
  { leaderChanges, unexplainedLeaderChanges }: Coverage,
): SummaryRow[] {
  const { ok, failed, unknown, longestGapMs, longestGapAtNs } = stats;
  const rate = stats.operations / Math.max(1, stats.loadSeconds);
  return [
    [
      'operations',
      formatNumber(stats.operations),
      `${formatNumber(rate)} per second, ${formatCount(stats.keys, 'key')}`,
    ],
    ['acknowledged', formatNumber(ok), `${formatNumber(stats.acknowledgedWrites)} of them writes`],
    ['outcome unknown', formatNumber(unknown), 'the checker allows either outcome'],
    ['failed', formatNumber(failed), 'rejected, or a condition was false'],
    ['faults', formatNumber(stats.faultsDone), describeSkipped(stats.faultsSkipped)],
    [
      'longest write outage',
      formatDuration(longestGapMs),
      `starting at ${formatElapsedTime((longestGapAtNs - loadFromNs) / 1e6)}`,
    ],
    [
      'leader changes',
      formatNumber(leaderChanges.length),
      `${formatNumber(unexplainedLeaderChanges)} not explained by a fault`,
    ],
    ['median latency', formatDuration(stats.latencyMsP50), `99th percentile ${formatDuration(stats.latencyMsP99)}`],
  ];
}

function describeSkipped(count: number): string {
  return count === 0 ? 'none skipped' : `${formatNumber(count)} more skipped`;
}

function renderSummaryRow([name, value, more]: SummaryRow): string {
  return `<div><dt>${escapeHtml(name)}</dt>
<dd>${escapeHtml(value)}<small>${escapeHtml(more)}</small></dd></div>`;
}

function renderCheck({ name, result, words: description }: Check): string {
  const { sign } = resultSymbols[result];
  return `<li class="${result}"><b><span>${sign}</span>${escapeHtml(name)}</b>
<p>${escapeHtml(description)}</p></li>`;
}

function renderTimeline(data: TimelineData, { checks }: Verdict): string {
  const { clients, nodes } = data;
  const left = describeSampling(data);
  const isProven = checks.some(({ proof }) => proof.length > 0);
  const proof: [string, string][] = isProven ? [['k-proof', 'part of the proof']] : [];
  const hasPrograms = data.programs.length > 0;
  const ofPrograms: [string, string][] = hasPrograms
    ? [
        ['k-output', 'output'],
        ['k-good', 'exit code 0'],
        ['k-proof', 'program failed'],
      ]
    : [];
  const keys: [string, string][] = [
    ['k-write', 'write'],
    ['k-read', 'read'],
    ['k-failed', 'rejected or condition false'],
    ['k-unknown', 'unknown'],
    ...proof,
    ...ofPrograms,
    ['g-process', 'process fault'],
    ['g-network', 'network'],
    ['g-clients', 'client links'],
    ['g-disk', 'disk'],
  ];
  const legend = keys.map(([type, description]) => `<li><i class="key ${type}"></i>${description}</li>`).join('');
  const what = `${formatCount(nodes.length, 'node')} and ${formatCount(clients.length, 'client')}`;
  const label = `Timeline of faults, ${what}`;
  return `<section aria-label="Timeline"><h2>Timeline</h2>
<p>The timeline has rows for the faults, the state of each node, ${hasPrograms ? 'the output and exits of each program, ' : ''}and the operations of each client.${left} Drag or use the arrow keys to pan. To zoom, pinch, scroll with Ctrl held, or press + and −.</p>
<div class="tools"><button type="button" data-zoom="0.5">Zoom in</button>
<button type="button" data-zoom="2">Zoom out</button>
<button type="button" data-zoom="all">Whole run</button></div>
<canvas id="timeline" class="timeline" tabindex="0" role="img" aria-label="${escapeHtml(label)}"></canvas>
<p id="readout" class="readout" aria-live="polite">Point at an item to see its details.</p>
<noscript><p>The timeline needs JavaScript; the charts below do not.</p></noscript>
<ul class="legend">${legend}</ul></section>`;
}

function renderFaults({ faults, loadFromNs }: ChaosEvidence, stats: ChaosStats): string {
  const counts = stats.faultsByKind.map(([kind, count]) => {
    const description =
      kind in faultSpecByName ? faultSpecByName[kind as keyof typeof faultSpecByName].description : '';
    return `<li title="${escapeHtml(description)}">${escapeHtml(kind)} <b>${count}</b></li>`;
  });
  const rows = [...faults].sort((a, b) => a.fromNs - b.fromNs).map((fault) => renderFault(fault, loadFromNs));
  return `<section aria-label="Faults"><h2>${formatCount(stats.faultsDone, 'fault')}</h2>
<ul class="counts">${counts.join('')}</ul>
<details><summary>All faults</summary><div class="scroll"><table><thead><tr>
<th class="number">Start</th><th>Fault</th><th>Description</th><th class="number">Duration</th><th></th>
</tr></thead>
<tbody>${rows.join('\n')}</tbody></table></div></details></section>`;
}

function renderFault({ kind, words: description, fromNs, toNs, done }: FaultRecord, loadFromNs: number): string {
  const [from, to] = [(fromNs - loadFromNs) / 1e6, (toNs - loadFromNs) / 1e6];
  const button = `<button type="button" data-show="${from.toFixed(1)} ${to.toFixed(1)}">show</button>`;
  const type = done === 'done' ? '' : ' class="skippedrow"';
  const what = `${done === 'done' ? '' : 'skipped: '}${description}`;
  return `<tr${type}><td class="number">${formatElapsedTime(from)}</td><td>${escapeHtml(kind)}</td>
<td class="wide">${escapeHtml(what)}</td><td class="number">${formatDuration(to - from)}</td>
<td>${done === 'done' ? button : ''}</td></tr>`;
}

function renderFooter({ plan, repeatCommand }: ChaosEvidence): string {
  const kinds = [...new Set(plan.faults.map(({ kind }) => kind))];
  return `<footer><h2>Repeat this run</h2>
<p>The same seed plans the same ${formatCount(plan.faults.length, 'fault')} of ${formatCount(kinds.length, 'kind')}
${plan.isPaced === true ? 'in the same order, and the run injects as many as it has time for' : 'at the same times'}. The processes are real, so the results differ from run to run.</p>
<pre><code>${escapeHtml(repeatCommand)}</code></pre>
<p>Other files in this directory: history.jsonl (one operation per line, for other checkers), faults.jsonl (the injected faults), plan.json (the planned faults), verdict.json (this verdict as JSON) and logs (the output of each process).</p></footer>`;
}
