// Runs every check on the evidence of a chaos run, and combines the results and the coverage into a verdict.
// An undecided check never counts as a pass.

import { assertNever } from '../base/assert.js';
import type { ErrorCode } from '../base/errors.js';
import { checkDurability, type FinalState } from '../sim/checkers/raft/durability.js';
import { checkExactlyOnce } from '../sim/checkers/clients/exactly-once.js';
import type { Finding } from '../sim/checkers/findings.js';
import { checkLinearizability } from '../sim/checkers/clients/linearizability.js';
import { checkByRevisions } from '../sim/checkers/clients/revisions.js';
import type { HistoryOperation } from '../sim/history/file.js';
import { isEffectiveWrite } from './report/figures.js';
import type { FaultRecord } from './faults/injector.js';
import { checkOrders, piecesInAll, revisionsOf } from './orders.js';
import { livesOf, ordersAfter, type Lives } from './lives.js';
import { finalClient, type ChaosEvidence } from './run.js';
import { testedOf, type Tested } from './tested.js';
import { judgeHeld, revisionsOfHeld } from './held.js';
import { judgeLeased, revisionsOfLeased } from './leased.js';
import { judgeWatched } from './watched.js';
import { counted, duration, grouped } from './words.js';

export type CheckResult = 'holds' | 'violated' | 'undecided' | 'skipped';

/** The name of the only check whose proofs are minimal. */
export const linearizableName = 'linearizable';

export interface Check {
  readonly name: string;
  /** What a violation means: a wrong response, no recovery, or an unexpected process exit. */
  readonly about: 'safety' | 'liveness' | 'processes';
  readonly result: CheckResult;
  /** A description of the result. */
  readonly words: string;
  /** The few operations that prove a violation. Empty if the check is not about operations. */
  readonly proof: readonly HistoryOperation[];
}

export interface Verdict {
  /** `interrupted`: no violation was found, but the run ended early. */
  readonly result: 'holds' | 'violated' | 'undecided' | 'interrupted';
  /** A one-sentence summary. */
  readonly words: string;
  readonly checks: readonly Check[];
  /** The coverage, which shows how meaningful a pass is. */
  readonly tested: Tested;
}

/** Keys are retired before their histories grow long, so a search that takes longer than this is stuck. */
const linearizabilityBudgetMs = 120_000;

export function judge(evidence: ChaosEvidence): Verdict {
  const about = (kind: Check['about'], found: readonly Judged[]): Check[] =>
    found.map((check) => ({ ...check, about: kind }));
  const { loss } = evidence;
  const lives = loss === undefined ? undefined : livesOf(evidence.operations, loss);
  // These checks use the history before the loss. The final reads belong to the restored cluster.
  const first = lives === undefined ? evidence : { ...evidence, operations: lives.first };
  const ofHistory = [
    ...[linearizability, revisions, exactlyOnce].map((check) => check(first)),
    lives === undefined ? durability(evidence) : restored(evidence, lives),
  ];
  const checks = [
    ...about(
      'safety',
      ofHistory.map((check) => withLimits(evidence, check)),
    ),
    ...about('safety', [transactions(evidence, lives), watches(evidence), locks(evidence), leases(evidence)]),
    ...about('safety', [agreement(evidence), ...damage(evidence), ...mirrored(evidence)]),
    ...about('liveness', [convergence(evidence), ...takenOver(evidence)]),
    ...about('processes', [processes(evidence)]),
  ];
  const tested = testedOf(evidence);
  return { ...conclude(evidence, checks, tested), checks, tested };
}

type Judged = Omit<Check, 'about'>;

function hasAnswers({ operations }: ChaosEvidence): boolean {
  return operations.some(({ out }) => out.st === 'ok');
}

/**
 * Downgrades results that the history cannot support. A pass on an empty history is skipped. A violation in
 * an incomplete history is undecided, because a missing operation may have written the unexplained value.
 */
function withLimits(evidence: ChaosEvidence, check: Judged): Judged {
  const { lostLoad } = evidence;
  if (check.result === 'holds' && !hasAnswers(evidence)) {
    return { ...check, result: 'skipped', words: 'no operation succeeded' };
  }
  if (check.result === 'violated' && lostLoad !== undefined) {
    const words = `${lostLoad}, so its last operations are missing; the incomplete history shows: ${check.words}`;
    return { ...check, result: 'undecided', words, proof: [] };
  }
  return check;
}

function conclude(
  evidence: ChaosEvidence,
  checks: readonly Check[],
  { isEnough }: Tested,
): Pick<Verdict, 'result' | 'words'> {
  const { interrupted, operations, faults, lostLoad } = evidence;
  const done = faults.filter((fault) => fault.done === 'done').length;
  const through = `${counted(operations.length, 'operation')} through ${counted(done, 'fault')}`;
  const violated = checks.filter((check) => check.result === 'violated');
  if (violated.length > 0) {
    const names = violated.map((check) => check.name).join(', ');
    return { result: 'violated', words: `A guarantee was broken: ${names} (${through}).` };
  }
  const undecided = checks.filter((check) => check.result === 'undecided');
  if (undecided.length > 0) {
    const names = undecided.map((check) => check.name).join(', ');
    return {
      result: 'undecided',
      words: `No violation was found, but these checks are undecided: ${names}.`,
    };
  }
  if (!hasAnswers(evidence)) {
    const nothing = `no operation succeeded (${through})`;
    if (interrupted) return { result: 'interrupted', words: `Cut short: ${nothing}.` };
    return { result: 'undecided', words: `Inconclusive: ${nothing}.` };
  }
  if (interrupted) {
    const lost = lostLoad === undefined ? '' : `; ${lostLoad}`;
    return { result: 'interrupted', words: `Cut short: no violation was found (${through}${lost}).` };
  }
  if (!isEnough) return { result: 'holds', words: `Nothing broke, but little was tested: ${through}.` };
  const lost = evidence.loss === undefined ? 'lost' : 'in the backup lost';
  return {
    result: 'holds',
    words: `Every guarantee held: ${through}, no acknowledged write ${lost}, none applied twice.`,
  };
}

function linearizability({ operations }: ChaosEvidence): Judged {
  const name = linearizableName;
  const found = checkLinearizability(operations, {
    budgetMs: linearizabilityBudgetMs,
    nowMs: () => performance.now(),
  });
  switch (found.result) {
    case 'linearizable': {
      const keys = counted(new Set(operations.map(({ k }) => k)).size, 'key');
      const words = `the operations on each of ${keys} have a sequential order that respects real time and explains every response`;
      return { name, result: 'holds', words, proof: [] };
    }
    case 'violation':
      return {
        name,
        result: 'violated',
        words: `key ${JSON.stringify(found.key)}: ${found.explanation}`,
        proof: found.smallest,
      };
    case 'undecided':
      return {
        name,
        result: 'undecided',
        words: `key ${JSON.stringify(found.key)}: ${found.reason}`,
        proof: [],
      };
    default:
      return assertNever(found);
  }
}

/** An independent check of linearizability, using the revisions in the responses. */
function revisions({ operations }: ChaosEvidence): Judged {
  const words = 'every response is consistent with its revision, and revisions respect real time';
  return judged('revisions', checkByRevisions(operations), words);
}

function exactlyOnce({ operations, orders, held, leased, finalRevision }: ChaosEvidence): Judged {
  const name = 'exactly once';
  let acknowledged = operations.filter(isEffectiveWrite).length;
  let unknown = operations.filter(({ op, out }) => op !== 'get' && out.st === 'unknown').length;
  for (const { least, most } of [revisionsOf(orders), revisionsOfHeld(held), revisionsOfLeased(leased)]) {
    acknowledged += least;
    unknown += most - least;
  }
  const words = `${counted(acknowledged, 'acknowledged write')}, each with its own revision`;
  const check = judged(name, checkExactlyOnce(operations), words);
  if (check.result !== 'holds' || finalRevision === undefined) return check;
  const others = finalRevision - acknowledged;
  if (others < 0 || others > unknown) {
    const sum = `the store counts ${counted(finalRevision, 'write')}; ${grouped(acknowledged)} were acknowledged and ${grouped(unknown)} had an unknown outcome`;
    return { name, result: 'violated', words: sum, proof: [] };
  }
  const more = `${grouped(others)} more, out of ${grouped(unknown)} with an unknown outcome`;
  return { ...check, words: `${words}; the store counts ${more}` };
}

/** Checks acknowledged writes against the final reads. */
function durability({ operations, convergence, unreadKeys }: ChaosEvidence): Judged {
  const name = 'durable';
  const unread = new Set(unreadKeys);
  const final = new Map<string, FinalState>();
  for (const { c, k, out } of operations) {
    if (c !== finalClient) continue;
    final.set(k, { value: out.v ?? null, version: out.ver ?? 0, rev: out.mod ?? 0 });
  }
  const earlier = operations.filter(({ c, k }) => c !== finalClient && !unread.has(k));
  if (final.size === 0 && (convergence.kind !== 'converged' || unread.size > 0)) {
    const words = 'there was no final read to compare with';
    return { name, result: 'skipped', words, proof: [] };
  }
  const words = `no acknowledged write is missing in the final read of ${counted(final.size, 'key')}`;
  return judged(name, checkDurability(earlier, final), words);
}

/** Checks that the restored cluster has the backup's contents and continues that history. */
function restored(evidence: ChaosEvidence, lives: Lives): Judged {
  const name = 'restored';
  const second = { ...evidence, operations: lives.second };
  const checks = [linearizability, revisions, exactlyOnce, durability].map((check) => check(second));
  const wrong =
    checks.find(({ result }) => result === 'violated') ?? checks.find(({ result }) => result !== 'holds');
  if (wrong !== undefined) return { ...wrong, name, words: `${wrong.name}: ${wrong.words}` };
  const words = `the cluster was lost and restored from a backup: each of ${counted(lives.kept, 'acknowledged write')} up to its revision exists once, ${grouped(lives.gone)} later ones are gone, and clients continued from that state`;
  return { name, result: 'holds', words, proof: [] };
}

function judged(name: string, findings: readonly Finding[], words: string): Judged {
  const [first] = findings;
  if (first === undefined) return { name, result: 'holds', words, proof: [] };
  const more = findings.length === 1 ? '' : ` (and ${findings.length - 1} more)`;
  return { name, result: 'violated', words: `${first.id}: ${first.message}${more}`, proof: first.operations };
}

/** `problems` must not be empty. */
function violatedBy(name: string, problems: readonly string[]): Judged {
  const more = problems.length === 1 ? '' : ` (and ${problems.length - 1} more)`;
  return { name, result: 'violated', words: `${problems[0]}${more}`, proof: [] };
}

function takenOver({ mirrored: end }: ChaosEvidence): Judged[] {
  if (end?.trouble === undefined) return [];
  return [violatedBy('mirrored', [`the switchover to the mirror failed: ${end.trouble}`])];
}

function mirrored({ mirrored: end }: ChaosEvidence): Judged[] {
  if (end === undefined || end.trouble !== undefined) return [];
  const { keys, different, timesAnew } = end;
  const name = 'mirrored';
  if (different.length > 0) {
    return [violatedBy(name, [`the mirror differs in ${different.slice(0, 5).join(', ')}`])];
  }
  const anew = timesAnew === 0 ? '' : `; it needed a full copy ${counted(timesAnew, 'time')}`;
  const words = `the mirror has the same ${counted(keys, 'key')}${anew}`;
  return [{ name, result: 'holds', words, proof: [] }];
}

/** Checks that multi-key transactions are atomic: stock and orders add up at every revision. */
function transactions(
  { orders: given, finalShelves, lostLoad, loss }: ChaosEvidence,
  lives: Lives | undefined,
): Judged {
  const name = 'transactions';
  const orders =
    loss === undefined || lives === undefined ? given : ordersAfter(given, loss, lives.horizonNs);
  const problems = checkOrders(orders, lostLoad === undefined ? finalShelves : undefined);
  if (problems.length > 0) return violatedBy(name, problems);
  const done = given.filter(({ out }) => out === 'done');
  const looks = done.filter(({ op }) => op === 'look').length;
  if (looks === 0) return { name, result: 'skipped', words: 'stock and orders were never read', proof: [] };
  const missing = finalShelves === undefined ? '; the final read failed' : '';
  const words = `${counted(done.length - looks, 'order, cancellation or move', 'orders, cancellations and moves')}; in ${counted(looks, 'read')}, stock and orders added up to ${piecesInAll}, and nothing was sold twice${missing}`;
  return { name, result: 'holds', words, proof: [] };
}

/**
 * Checks that each watcher receives every change once and in order, across client restarts and node failures.
 */
function watches({ watched, operations }: ChaosEvidence): Judged {
  const name = 'watches';
  const { problems, watchers, changes, expected, gone, delaysMs } = judgeWatched(
    watched,
    operations.filter(isEffectiveWrite),
  );
  if (problems.length > 0) return violatedBy(name, problems);
  if (expected === 0) return { name, result: 'skipped', words: 'no watcher received a write', proof: [] };
  const delay = (share: number): string => duration(delaysMs[Math.floor(share * (delaysMs.length - 1))] ?? 0);
  const forgotten = gone === 0 ? '' : `, apart from ${counted(gone, 'resync')} after compaction`;
  const words = `${counted(watchers, 'watcher')} received ${counted(changes, 'change')}, each once and in order, and missed none of ${counted(expected, 'acknowledged write')}${forgotten}; delay after the acknowledgement: median ${delay(0.5)}, 99th percentile ${delay(0.99)}, maximum ${delay(1)}`;
  return { name, result: 'holds', words, proof: [] };
}

/** Checks mutual exclusion, and that a former holder's guarded writes are rejected. */
function locks({ held }: ChaosEvidence): Judged {
  const name = 'locks';
  const { problems, times, terms, writes, refused } = judgeHeld(held);
  if (problems.length > 0) return violatedBy(name, problems);
  if (times === 0) return { name, result: 'skipped', words: 'the lock was never acquired', proof: [] };
  const late =
    refused === 0 ? '' : `; ${counted(refused, 'write')} rejected, usually because the lock was lost`;
  const elected = terms === 0 ? '' : `, ${grouped(terms)} of them by election`;
  const words = `the lock was acquired ${counted(times, 'time')} without overlap${elected}; ${counted(writes, 'guarded write')}, each by the current holder${late}`;
  return { name, result: 'holds', words, proof: [] };
}

/** Checks that lease keys exist while the holder may rely on them, are deleted atomically, and expire. */
function leases({ leased, leasedKeysLeft }: ChaosEvidence): Judged {
  const name = 'leases';
  const { problems, revoked, abandoned, looks, deletions } = judgeLeased(leased, leasedKeysLeft ?? []);
  if (problems.length > 0) return violatedBy(name, problems);
  if (looks === 0)
    return { name, result: 'skipped', words: 'no keys were read under a live lease', proof: [] };
  const end = leasedKeysLeft === undefined ? 'the final read failed' : 'no key outlived its lease';
  const words = `${counted(revoked + abandoned, 'lease')} with keys, none ended early in ${counted(looks, 'read')}; ${grouped(revoked)} revoked, ${grouped(deletions)} of them verified to delete their keys atomically; ${grouped(abandoned)} abandoned or lost; ${end}`;
  return { name, result: 'holds', words, proof: [] };
}

/** Checks that every poll showed equal state hashes at equal indexes, and one leader per term. */
function agreement({ problems, leaderships }: ChaosEvidence): Judged {
  const name = 'replicas agree';
  if (problems.length > 0) return { name, result: 'violated', words: problems.join('; '), proof: [] };
  if (leaderships.length === 0) return { name, result: 'skipped', words: 'no leader was seen', proof: [] };
  const led =
    leaderships.length === 1
      ? 'one leader, in one term'
      : `one leader in each of ${leaderships.length} terms`;
  const words = `no two nodes reported different states at the same index; ${led}`;
  return { name, result: 'holds', words, proof: [] };
}

function convergence({ convergence: found, unreadKeys }: ChaosEvidence): Judged {
  const name = 'recovers';
  switch (found.kind) {
    case 'skipped':
      return { name, result: 'skipped', words: 'the run was interrupted before this check', proof: [] };
    case 'not':
      return {
        name,
        result: 'violated',
        words: `the nodes did not converge ${found.reason}`,
        proof: [],
      };
    case 'converged': {
      const seconds = (found.afterMs / 1_000).toFixed(1);
      if (unreadKeys.length === 0) {
        const words = `all nodes had the same state hash at the same index ${seconds} s after the load ended`;
        return { name, result: 'holds', words, proof: [] };
      }
      const words = `${counted(unreadKeys.length, 'key')} could not be read after all faults were healed`;
      return { name, result: 'violated', words, proof: [] };
    }
    default:
      return assertNever(found);
  }
}

/** Checks that nodes exit only when signaled, or because of a full disk or a corrupt table. */
function processes({ exits, faults }: ChaosEvidence): Judged {
  const name = 'nodes stay up';
  const rotten = new Set(
    faults.flatMap(({ kind, nodes, done }) => (kind === 'rot' && done === 'done' ? nodes : [])),
  );
  const unexpected = exits.filter(({ nodeId, failure }) => {
    const isRotten = rotten.has(nodeId) && failure?.code === ('CORRUPT' satisfies ErrorCode);
    return failure?.isOutOfSpace !== true && !isRotten;
  });
  if (unexpected.length > 0) {
    const words = unexpected.map(({ nodeId, how, lastLine }) => `${nodeId} ended with ${how}: ${lastLine}`);
    return { name, result: 'violated', words: words.slice(0, 5).join('; '), proof: [] };
  }
  const forced =
    exits.length === 0
      ? ''
      : `, apart from ${counted(exits.length, 'exit')} caused by a full disk or a corrupt table`;
  return { name, result: 'holds', words: `no node exited unexpectedly${forced}`, proof: [] };
}

/** Checks that a node detects every corruption of its synced log, however small. */
function damage({ faults, noticed, interrupted }: ChaosEvidence): Judged[] {
  const name = 'damage is noticed';
  const done = faults.filter((fault) => fault.kind === 'damage' && fault.done === 'done');
  if (done.length === 0) return [];
  const missed = done.filter(({ nodes, fromNs }) => {
    const next = Math.min(
      ...done.filter((other) => isLater(other, nodes, fromNs)).map((other) => other.fromNs),
    );
    return !noticed.some(({ nodeId, atNs }) => nodes.includes(nodeId) && atNs > fromNs && atNs < next);
  });
  if (missed.length > 0 && !interrupted) {
    const words = missed.map(({ words: what }) => what).join('; ');
    return [{ name, result: 'violated', words: `corruption not detected: ${words}`, proof: [] }];
  }
  const words = `${counted(done.length, 'corrupt log')} detected and repaired from the other nodes`;
  return [{ name, result: missed.length > 0 ? 'skipped' : 'holds', words, proof: [] }];
}

function isLater({ nodes, fromNs }: FaultRecord, of: readonly string[], afterNs: number): boolean {
  return fromNs > afterNs && nodes.some((node) => of.includes(node));
}
