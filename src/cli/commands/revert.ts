// `kvorum revert`: shows or applies the plan that takes back the changes of a period. The algorithm is in `revert`.

import { InvalidArgumentError, type Command } from 'commander';
import { fromByteString, toByteString, type ByteString } from '../../base/bytes.js';
import { escapeKey, parseKey } from '../../base/escapes.js';
import { applyPlan } from '../../revert/apply.js';
import type { Period } from '../../revert/decision.js';
import { PlanFile } from '../../revert/plan-file.js';
import { hasKeys, spansOfPrefixes } from '../../revert/plan.js';
import { describeKit, describePeriod, printKey, printPlan, printResult, type PlanSummary } from './revert-output.js';
import { prepareRevert, Tally, type PrepareOptions } from '../../revert/revert.js';
import { RevertStore } from '../../revert/store.js';
import { quoteForShell, typedConnectionOptions } from '../terminal/command-text.js';
import { NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import { findRevision, momentHelp, parseMoment, throwWithBackupAdvice, type Moment } from '../terminal/moment.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { failOnStdoutWriteError, printMessage } from '../terminal/output.js';
import { Progress, progressBar } from '../terminal/progress.js';

interface RevertFlags extends ClientFlags {
  readonly prefix: readonly ByteString[];
  readonly from: Moment;
  readonly to?: Moment;
  readonly includeKit?: boolean;
  readonly yes?: boolean;
}

interface RevertRun {
  readonly store: RevertStore;
  readonly flags: RevertFlags;
  readonly spans: PrepareOptions['spans'];
  /** Any key in the spans, for reading the cluster's revision with the user's rights. */
  readonly readableKey: ByteString;
  readonly formatCommand: (period: Period) => string;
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
    .option('--yes', 'apply the plan; exit code 18 if some keys were kept')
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
  const formatCommand = ({ from, to }: Period): string => {
    const prefixes = flags.prefix.flatMap((prefix) => ['--prefix', escapeKey(fromByteString(prefix))]);
    const period = ['--from', String(from), '--to', String(to), ...(flags.includeKit ? ['--include-kit'] : [])];
    return ['kvorum', 'revert', ...connection, ...prefixes, ...period].map(quoteForShell).join(' ');
  };
  await withClient(flags, async (client) => {
    const run = { store: new RevertStore(client, signal), flags, spans, readableKey, formatCommand };
    const file = flags.yes ? await PlanFile.create() : undefined;
    try {
      const plan = await makePlan(run, file).catch(throwWithBackupAdvice);
      const objection = flags.includeKit ? undefined : findKitObjection(plan.summary);
      if (file === undefined) {
        await printPlan(plan.summary, plan.tally, flags.json === true);
        if (objection !== undefined) printMessage(`warning: ${objection}`);
      } else if (objection !== undefined) throw new UsageError(`nothing was changed: ${objection}`);
      else await apply(run, plan, file);
    } finally {
      await file?.close();
    }
  });
}

async function makePlan(run: RevertRun, storage: PlanFile | undefined): Promise<Plan> {
  const { store, flags, spans } = run;
  const from = await findRevision(store.client, flags.from);
  const givenEnd = flags.to === undefined ? undefined : await findRevision(store.client, flags.to);
  const planRevision = await store.currentRevision(run.readableKey);
  const period = { from, to: givenEnd ?? planRevision };
  const latest = Math.max(from, period.to);
  if (latest > planRevision)
    throw new UsageError(`revision ${latest} is in the future: the cluster is at revision ${planRevision}`);
  if (from > period.to) throw new UsageError(`--from (revision ${from}) is after --to (revision ${period.to})`);
  await warnOfMistakes(run, period);
  const tally = new Tally();
  const progress = flags.json ? undefined : new Progress('reading the history', () => `${tally.total} changed keys`);
  try {
    const { clusterId } = await store.client.status({ signal: store.signal });
    const kit = await prepareRevert(store, { spans, period, planRevision, storage, tally });
    const command = `${run.formatCommand(period)} --yes`;
    return { summary: { clusterId, endpoints: flags.endpoints, ...period, kit, command }, tally, planRevision };
  } finally {
    progress?.end();
  }
}

async function warnOfMistakes({ store, flags }: RevertRun, { from, to }: Period): Promise<void> {
  if (from === to) return printMessage(`warning: the period is empty, because it begins and ends at revision ${to}`);
  if (from === 0 && flags.from instanceof Date)
    printMessage("warning: --from precedes the cluster's first write, so the revert deletes keys and restores none");
  // Beside a correct prefix, a mistyped one would not show in the plan.
  for (const prefix of new Set(flags.prefix)) {
    const spans = spansOfPrefixes([prefix]);
    if (spans.length === 0 || (await hasKeys(store, spans, { from, to }))) continue;
    const name = escapeKey(fromByteString(prefix));
    printMessage(`warning: --prefix ${name} has no keys at revision ${from} or ${to}; check its spelling`);
  }
}

function findKitObjection({ kit }: PlanSummary): string | undefined {
  if (kit.length === 0) return undefined;
  return `the period changed ${describeKit(kit)}, whose keys refer to each other; choose narrower prefixes, or stop the processes that use them and add --include-kit`;
}

async function apply(run: RevertRun, plan: Plan, file: PlanFile): Promise<void> {
  const { store, readableKey } = run;
  const { summary, planRevision } = plan;
  const isJson = run.flags.json === true;
  // A closed pipe must not end the command halfway with exit code 0.
  failOnStdoutWriteError();
  printMessage(describePeriod(summary));
  printMessage(`a revert is not atomic; if it stops, complete it with: ${summary.command}`);
  const from = await store.currentRevision(readableKey);
  const tally = new Tally();
  let unverified = 0;
  const progress = isJson ? undefined : new Progress('reverting', () => progressBar(tally.total, plan.tally.total));
  try {
    await applyPlan(store, file.read(), {
      to: summary.to,
      planRevision,
      onDecided: async (decision, mayHideDelete) => {
        const { planned, outcome } = decision;
        tally.add(decision);
        if (mayHideDelete) unverified++;
        if (!['restore', 'delete', 'done'].includes(outcome)) await printKey(planned.key, outcome, isJson);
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
  }
  const { counts } = tally;
  const to = await store.currentRevision(readableKey);
  // A write whose response was lost counts as done in the result, so the plan's counts are used.
  const { restore, delete: deleteCount, notRestored } = plan.tally.counts;
  const hasWritten = to > from && restore + deleteCount + notRestored > 0;
  const revertCommand = hasWritten ? run.formatCommand({ from, to }) : undefined;
  await printResult(summary, { counts, unverified, revertCommand }, isJson);
  const keptCount = counts.changedLater + counts.leased;
  if (keptCount > 0) throw new NonZeroResultError('keysKept', `the revert kept ${keptCount} of the changed keys`);
}
