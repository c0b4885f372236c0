// Encodes the operations of a chaos run compactly for the report's timeline (see `timeline-format.ts`). If
// there are too many, it samples the successful operations first and the others only if necessary, and the
// page says so.

import { appendTo } from '../../base/collections.js';
import type { HistoryOperation } from '../../sim/history/file.js';
import { faultSpecByName } from '../plan.js';
import { shortLabels } from './labels.js';
import { finalReadClientId, type ChaosEvidence } from '../run.js';
import type { TimelineData } from './timeline-format.js';

export const operationKinds = ['get', 'put', 'delete', 'cas', 'txn'] as const;
const operationStatuses = ['ok', 'fail', 'unknown'] as const;
const counterexampleBit = 64;
/** The most operations in the timeline, which limits the page size. An operation takes about ten bytes. */
const operationsMax = 250_000;
/**
 * The share of the limit reserved for successful operations, so that they stay visible in a run where most
 * failed.
 */
const sampledSuccessesMin = 50_000;

/** The operations in `proof` are always included, even beyond the limit. */
export function buildTimelineData(evidence: ChaosEvidence, proof: ReadonlySet<HistoryOperation>): TimelineData {
  const { loadFromNs, loadToNs, endNs } = evidence;
  const ms = (ns: number): number => Math.round((ns - loadFromNs) / 1e3) / 1e3;
  const nodes = [...new Set(evidence.statePeriods.map(({ node }) => node))].sort();
  const sampling = chooseSampling(evidence.operations);
  const lanes = groupOperationsByClient(evidence.operations, sampling, proof);
  const keys = [...new Set([...lanes.values()].flat().map(({ k }) => k))];
  return {
    endMs: ms(endNs),
    loadEndMs: ms(loadToNs),
    clients: [...lanes.keys()],
    keys: withoutCommonPrefix(keys),
    nodes,
    nodeLabels: shortLabels(nodes),
    operations: encodeOperations(evidence, lanes, keys, proof),
    ...sampling,
    faults: evidence.faults
      .filter(({ done }) => done === 'done')
      .map(({ id, kind, words: description, fromNs, toNs }) => {
        return {
          id,
          kind,
          group: faultSpecByName[kind].group,
          label: description,
          from: ms(fromNs),
          to: ms(toNs),
        };
      }),
    programs: (evidence.programs ?? []).map(({ id, processes, lines }) => ({
      id,
      processes: processes.map(({ fromNs, toNs, ...ending }) => ({ ...ending, from: ms(fromNs), to: ms(toNs) })),
      lines: lines.map(({ atNs, text }) => [ms(atNs), text] as const),
    })),
    phases: evidence.statePeriods.map(({ node, state, term, fromNs, toNs }) => {
      return [nodes.indexOf(node), state, term, ms(fromNs), ms(toNs)] as const;
    }),
  };
}

/** A sentence about the sampling, with a leading space. Empty if every operation is shown. */
export function describeSampling({ oneIn, othersOneIn }: Sampling): string {
  const shown = [
    ...(oneIn === 1 ? [] : [`one in ${oneIn} successful operations`]),
    ...(othersOneIn === 1 ? [] : [`one in ${othersOneIn} operations that failed or have an unknown outcome`]),
  ];
  return shown.length === 0 ? '' : ` It shows ${shown.join(' and ')}; history.jsonl has them all.`;
}

type Sampling = Pick<TimelineData, 'oneIn' | 'othersOneIn'>;

/**
 * Failed and unknown operations are more informative, so they are sampled only if they would crowd out the
 * successful ones.
 */
function chooseSampling(operations: readonly HistoryOperation[]): Sampling {
  const plain = operations.filter(({ out }) => out.st === 'ok').length;
  const others = operations.length - plain;
  const othersOneIn = samplingInterval(others, operationsMax - Math.min(plain, sampledSuccessesMin));
  return { oneIn: samplingInterval(plain, operationsMax - Math.ceil(others / othersOneIn)), othersOneIn };
}

function samplingInterval(count: number, capacity: number): number {
  return Math.max(1, Math.ceil(count / Math.max(1, capacity)));
}

/**
 * Groups operations into one lane (timeline row) per client, in natural order with the final reader last.
 * Each lane is sorted by call time.
 */
function groupOperationsByClient(
  operations: readonly HistoryOperation[],
  { oneIn, othersOneIn }: Sampling,
  proof: ReadonlySet<HistoryOperation>,
): Map<string, HistoryOperation[]> {
  const byClient = new Map<string, HistoryOperation[]>();
  let plain = 0;
  let others = 0;
  for (const operation of operations) {
    if (!proof.has(operation)) {
      const isLeftOut = operation.out.st === 'ok' ? plain++ % oneIn !== 0 : others++ % othersOneIn !== 0;
      if (isLeftOut) continue;
    }
    appendTo(byClient, operation.c, operation);
  }
  const order = new Intl.Collator('en', { numeric: true });
  const names = [...byClient.keys()].sort(
    (a, b) => Number(a === finalReadClientId) - Number(b === finalReadClientId) || order.compare(a, b),
  );
  return new Map(names.map((name) => [name, (byClient.get(name) ?? []).sort((a, b) => a.call - b.call)]));
}

function encodeOperations(
  { loadFromNs, endNs }: ChaosEvidence,
  lanes: ReadonlyMap<string, readonly HistoryOperation[]>,
  keys: readonly string[],
  proof: ReadonlySet<HistoryOperation>,
): string {
  const keyNumbers = new Map(keys.map((key, index) => [key, index]));
  const bytes: number[] = [];
  const add = (value: number): void => {
    let rest = Math.max(0, Math.round(value));
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 128);
    bytes.push(rest);
  };
  for (const lane of lanes.values()) {
    add(lane.length);
    let before = 0;
    for (const operation of lane) {
      const { call, ret, op, out, k } = operation;
      const callUs = Math.max(before, Math.round((call - loadFromNs) / 1e3));
      add(callUs - before);
      before = callUs;
      add(((ret ?? endNs) - call) / 1e3);
      const flags = operationKinds.indexOf(op) + 8 * operationStatuses.indexOf(out.st);
      add(flags + (proof.has(operation) ? counterexampleBit : 0));
      add(keyNumbers.get(k) ?? 0);
    }
  }
  return Buffer.from(bytes).toString('base64');
}

/** Strips the common key prefix: `chaos/x/3/1` and `chaos/x/4/2` become `3/1` and `4/2`. */
function withoutCommonPrefix(keys: readonly string[]): string[] {
  let common = keys[0] ?? '';
  for (const key of keys) while (!key.startsWith(common)) common = common.slice(0, -1);
  const start = common.lastIndexOf('/') + 1;
  return keys.map((key) => key.slice(start));
}
