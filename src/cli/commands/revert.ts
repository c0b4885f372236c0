// `kvorum revert`: shows or applies the plan that takes back the changes of a period. The algorithm is in `revert`.

import { InvalidArgumentError, type Command } from 'commander';
import { fromByteString, toByteString, type ByteString } from '../../base/bytes.js';
import { escapeControls, parseKey } from '../../base/escapes.js';
import { keyArgument, shellCommand } from '../../base/printed-command.js';
import { describePrefixes, indexedRecordsError } from '../../client/history/indexed-prefixes.js';
import { inspectionMethod } from '../../client/usage/inspection.js';
import { applyPlan, type RevertWrites } from '../../revert/apply.js';
import type { Period, PlannedKey, RevertRules } from '../../revert/decision.js';
import { PlanFile } from '../../revert/plan-file.js';
import { spansOfPrefixes } from '../../revert/plan.js';
import { groupOf, prepareRevert, Tally, type PrepareOptions } from '../../revert/revert.js';
import { RevertStore } from '../../revert/store.js';
import { countOtherWrites, periodOfWrites } from '../../revert/take-back.js';
import { findStartRevision } from '../../revert/time-bounds.js';
import { tryAdvisoryRead } from '../advisory-read.js';
import { typedConnectionOptions } from '../terminal/command-text.js';
import { NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import {
  findRevision,
  formatMoment,
  momentHelp,
  parseMoment,
  ZonelessDate,
  throwWithBackupAdvice,
  type Moment,
} from '../terminal/moment.js';
import { invalidateIndexesOption } from '../terminal/index-option.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { failOnStdoutWriteError, printMessage } from '../terminal/output.js';
import { Progress, progressBar } from '../terminal/progress.js';
import { describeAssumedZone } from '../terminal/times.js';
import { describeKit, describePeriod, printKey, printPlan, printResult, type PlanSummary } from './revert-output.js';
import { startArgumentChecks, warnIfAllChangedLater, warnOfExpiredKeys } from './revert-warnings.js';

interface RevertFlags extends ClientFlags {
  readonly prefix: readonly ByteString[];
  readonly from: Moment;
  readonly to?: Moment;
  readonly includeKit?: boolean;
  readonly restoreExpired?: boolean;
  readonly invalidateIndexes?: boolean;
  readonly yes?: boolean;
}

type Bounds = Pick<RevertFlags, 'from' | 'to'>;

interface RevertRun {
  readonly store: RevertStore;
  readonly flags: RevertFlags;
  readonly spans: PrepareOptions['spans'];
  /** Any key in the spans, for reading the cluster's revision with the user's rights. */
  readonly readableKey: ByteString;
  readonly rules: Omit<RevertRules, 'to'>;
  readonly formatCommand: (period: Bounds, ...options: string[]) => string;
}

interface Plan {
  readonly summary: PlanSummary;
  readonly tally: Tally;
  readonly planRevision: number;
}

export function addRevertCommand(program: Command): void {
  addClientFlags(program.command('revert'))
    .description(
      'take back the changes of a period: restore changed and deleted keys, and delete created ones; it is not atomic, and only shows its plan without --yes',
    )
    .requiredOption('--prefix <prefix>', 'revert the keys that start with this prefix; repeatable', addPrefix)
    .requiredOption('--from <moment>', `the last good state, to which the keys return: ${momentHelp}`, parseMoment)
    .option('--to <moment>', 'the end of the period; keys that changed later are kept (default: now)', parseMoment)
    .option('--include-kit', 'also revert the keys of logs, task queues and services; stop their processes first')
    .option(
      '--restore-expired',
      'also restore the missing keys to which the period gave a TTL; history cannot tell whether they expired or were deleted',
    )
    .addOption(invalidateIndexesOption())
    .option('--yes', 'apply the plan, for which --from and --to must be revisions; exit code 18 if some keys were kept')
    .action((flags: RevertFlags, command: Command) =>
      runInterruptibly(({ signal }) => runRevert(flags, typedConnectionOptions(command), signal)),
    );
}

function addPrefix(text: string, earlier: readonly ByteString[] = []): ByteString[] {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return [...earlier, toByteString(parseKey(text))];
}

async function runRevert(flags: RevertFlags, connection: readonly string[], signal: AbortSignal): Promise<void> {
  const spans = spansOfPrefixes(flags.prefix);
  const readableKey = spans[0]?.start;
  if (readableKey === undefined) throw new UsageError('revert skips the keys below kvorum/; give another --prefix');
  if (flags.prefix.some((prefix) => prefix.startsWith('kvorum/') || 'kvorum/'.startsWith(prefix)))
    printMessage('warning: the keys below kvorum/ are skipped');
  const formatCommand = ({ from, to }: Bounds, ...options: string[]): string => {
    const prefixes = flags.prefix.flatMap((prefix) => ['--prefix', keyArgument(fromByteString(prefix))]);
    const period = ['--from', formatMoment(from), ...(to === undefined ? [] : ['--to', formatMoment(to)])];
    return shellCommand`kvorum revert ${connection} ${prefixes} ${period} ${flags.includeKit ? ['--include-kit'] : []} ${options}`;
  };
  // An open end or a duration would select other changes now than when the plan was shown.
  if (flags.yes && (typeof flags.from !== 'number' || typeof flags.to !== 'number')) {
    const plan = formatCommand(flags, ...(flags.restoreExpired ? ['--restore-expired'] : []));
    throw new UsageError(
      `nothing was changed: --yes needs revisions for both --from and --to; show the plan, which prints the command with them: ${plan}`,
    );
  }
  await withClient(flags, async (client) => {
    const rules = { restoresExpired: flags.restoreExpired };
    const run = { store: new RevertStore(client, signal), flags, spans, readableKey, rules, formatCommand };
    const file = flags.yes ? new PlanFile<PlannedKey>() : undefined;
    try {
      const plan = await makePlan(run, file).catch(throwWithBackupAdvice);
      const objection = flags.includeKit ? undefined : findKitObjection(plan.summary);
      if (file === undefined) await showPlan(run, plan, objection);
      else if (objection !== undefined) throw new UsageError(`nothing was changed: ${objection}`);
      else await withInvalidIndexes(run, plan, () => apply(run, plan, file));
    } finally {
      await file?.close();
    }
  });
}

async function makePlan(run: RevertRun, storage: PlanFile<PlannedKey> | undefined): Promise<Plan> {
  const { store, flags, spans } = run;
  const from = await findPeriodStart(run);
  const givenEnd = flags.to === undefined ? undefined : await findRevision(store.client, flags.to);
  const planRevision = await store.currentRevision(run.readableKey);
  const period = { from, to: givenEnd ?? planRevision };
  const latest = Math.max(from, period.to);
  if (latest > planRevision)
    throw new UsageError(`revision ${latest} is in the future: the cluster is at revision ${planRevision}`);
  if (from > period.to) throw new UsageError(`--from (revision ${from}) is after --to (revision ${period.to})`);
  const warnOfArguments = startArgumentChecks(store.client, flags, period);
  const { clusterId } = await store.client.status({ signal: store.signal });
  const tally = new Tally();
  const progress = flags.json ? undefined : new Progress('reading the history', () => `${tally.total} changed keys`);
  const options = { ...run.rules, spans, period, planRevision, storage, tally };
  const kit = await prepareRevert(store, options).finally(() => progress?.end());
  const [times] = await Promise.all([readTimes(run, period), warnOfArguments(tally)]);
  const command = formatApplyCommand(run, period, tally);
  const summary = { clusterId, endpoints: flags.endpoints, ...period, ...times, kit, command };
  return { summary, tally, planRevision };
}

async function findPeriodStart({ store, spans, flags: { from } }: RevertRun): Promise<number> {
  if (typeof from === 'number') return from;
  const [timeMs, revision] = [from.getTime(), await store.client.revisionAt(from)];
  if (revision > 0) return findStartRevision(store, spans, { timeMs, revision }, Date.now());
  const zone = from instanceof ZonelessDate ? `; ${describeAssumedZone('--from', timeMs)}` : '';
  throw new UsageError(
    `--from precedes the cluster's first write, so the revert would delete keys and restore none; find the last good revision with kvorum history --times <key>, or give --from 0${zone}`,
  );
}

async function showPlan(run: RevertRun, plan: Plan, objection: string | undefined): Promise<void> {
  const { summary, tally } = plan;
  const { json, from, to } = run.flags;
  const hasTime = from instanceof Date || to instanceof Date;
  await printPlan(summary, tally, { isJson: json === true, isRefused: objection !== undefined, hasTime });
  if (tally.indexedPrefixes.size > 0)
    printMessage(
      `the revert marks the indexes of ${describeIndexed(tally)} as not built; their queries fail until you call reindex()`,
    );
  warnOfExpiredKeys(tally);
  warnIfAllChangedLater(tally, formatLongerPlan(run, plan));
  if (objection === undefined) return;
  printMessage(`warning: ${objection}`);
  if (!tally.hasWrites) return;
  const command = formatApplyCommand(run, summary, tally, '--include-kit');
  printMessage(`once those processes have stopped, apply the plan with: ${command}`);
}

function formatLongerPlan({ formatCommand }: RevertRun, { summary, planRevision }: Plan): string {
  return formatCommand({ from: summary.from, to: planRevision });
}

async function readTimes(
  { store: { client }, flags }: RevertRun,
  { from, to }: Period,
): Promise<Pick<PlanSummary, 'fromTimeMs' | 'toTimeMs'>> {
  const moments = [flags.from, flags.to ?? new Date()];
  const revisions = moments.filter((moment) => typeof moment === 'number');
  const timeMsByRevision = await tryAdvisoryRead(client, {
    subject: 'the times of the period',
    // A silent member takes the whole timeout, and the others' responses must still arrive within the limit.
    read: ({ signal, timeoutMs }) =>
      client[inspectionMethod]({ signal, timeoutMs: Math.ceil(timeoutMs / 2) }).readRevisionTimes(revisions),
  });
  const [fromTimeMs, toTimeMs] = [from, to].map((revision, at) => {
    const moment = moments[at];
    return moment instanceof Date ? moment.getTime() : timeMsByRevision?.get(revision);
  });
  return { fromTimeMs, toTimeMs };
}

function formatApplyCommand(
  { flags, formatCommand }: RevertRun,
  period: Period,
  tally: Tally,
  ...options: string[]
): string {
  return formatCommand(
    period,
    ...options,
    ...(flags.restoreExpired ? ['--restore-expired'] : []),
    ...(tally.indexedPrefixes.size > 0 || flags.invalidateIndexes ? ['--invalidate-indexes'] : []),
    '--yes',
  );
}

function findKitObjection({ kit }: PlanSummary): string | undefined {
  if (kit.length === 0) return undefined;
  return `the period changed ${describeKit(kit)}, whose keys refer to each other; choose narrower prefixes, or stop the processes that use them and add --include-kit`;
}

function describeIndexed({ indexedPrefixes }: Tally): string {
  return escapeControls(describePrefixes([...indexedPrefixes.keys()]));
}

/** A revert cannot compute index entries. It marks the indexes again at its end, in case a build has run meanwhile. */
async function withInvalidIndexes(
  { store, flags }: RevertRun,
  { tally }: Plan,
  write: () => Promise<void>,
): Promise<void> {
  const prefixes = [...tally.indexedPrefixes.keys()];
  if (prefixes.length === 0) return write();
  if (!flags.invalidateIndexes) throw indexedRecordsError('the revert', prefixes, 'add --invalidate-indexes');
  const invalidate = async (): Promise<void> => {
    for (const key of [...tally.indexedPrefixes.values()].flat()) await store.client.delete(key);
  };
  await invalidate();
  printMessage(`after the revert, call reindex() on ${describeIndexed(tally)}`);
  await write().finally(invalidate);
}

async function apply(run: RevertRun, plan: Plan, file: PlanFile<PlannedKey>): Promise<void> {
  const { store, flags, readableKey } = run;
  const { summary, planRevision } = plan;
  const isJson = flags.json === true;
  // A closed pipe must not end the command halfway with exit code 0.
  failOnStdoutWriteError();
  for (const line of describePeriod(summary)) printMessage(line);
  printMessage(`a revert is not atomic; if it stops, complete it with: ${summary.command}`);
  const from = await store.currentRevision(readableKey);
  const tally = new Tally();
  let unverified = 0;
  let writes: RevertWrites;
  const progress = isJson ? undefined : new Progress('reverting', () => progressBar(tally.total, plan.tally.total));
  try {
    writes = await applyPlan(store, file, {
      ...run.rules,
      to: summary.to,
      planRevision,
      onDecided: async (decision, mayHideDelete) => {
        const { planned, outcome } = decision;
        tally.add(decision);
        if (mayHideDelete) unverified++;
        if (!['restore', 'delete', 'done'].includes(outcome)) await printKey(planned.key, groupOf(decision), isJson);
      },
    });
  } finally {
    progress?.end();
    if (tally.total < plan.tally.total)
      printMessage(`stopped after ${tally.total} of ${plan.tally.total} keys; its writes began after revision ${from}`);
    if (unverified > 0) {
      printMessage(
        `warning: a compaction during the revert has hidden later deletes; ${unverified} keys were restored although another client may have created and deleted them after revision ${planRevision}`,
      );
    }
    warnOfExpiredKeys(tally);
  }
  const written = periodOfWrites(writes, { from, to: await store.currentRevision(readableKey) });
  const otherWrites = written === undefined ? 0 : await tryCountOtherWrites(run, written, writes);
  // That period would take the writes of other clients back too.
  const revertCommand = written !== undefined && otherWrites === 0 ? run.formatCommand(written) : undefined;
  const { revertedEarlier } = plan.tally;
  await printResult(summary, tally, { unverified, revertCommand, otherWrites, revertedEarlier }, isJson);
  warnIfAllChangedLater(tally, formatLongerPlan(run, plan));
  if (tally.keptCount > 0)
    throw new NonZeroResultError('keysKept', `the revert kept ${tally.keptCount} of the changed keys as they are`);
}

function tryCountOtherWrites(
  { store: { client }, flags, spans }: RevertRun,
  period: Period,
  { revisions }: RevertWrites,
): Promise<number | undefined> {
  return tryAdvisoryRead(client, {
    subject: "the count of other clients' writes during the revert",
    // The count is part of the result, and its cost grows with the revert.
    timeoutMs: flags.timeout,
    read: ({ signal }) => countOtherWrites(new RevertStore(client, signal), spans, period, revisions),
  });
}
