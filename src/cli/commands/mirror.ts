// Defines `kvorum mirror`, which replicates one cluster's keys to another until a switch-over. The
// implementation is loaded only when it runs.

import { randomUUID } from 'node:crypto';
import { Option, type Command } from 'commander';
import { KvorumError, type Kvorum } from '../../client/index.js';
import type * as MirrorModule from '../../mirror/mirror.js';
import { systemEnv } from '../../mirror/outages.js';
import { shortRevisionsOption } from '../backups/moment-options.js';
import { loadNamedCluster, type NamedCluster } from '../terminal/clusters.js';
import { parseEndpoints } from '../terminal/endpoints.js';
import { UsageError } from '../terminal/exit-codes.js';
import { runInterruptibly } from '../terminal/interruption.js';
import {
  addClientFlags,
  fileOption,
  parseNonEmpty,
  durationOption,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { printMessage, writeJson } from '../terminal/output.js';
import { Progress } from '../terminal/progress.js';
import { compactOption, historyChoiceFromFlags, keepHistoryOption, type HistoryFlags } from './history-choice.js';
import { addRangeFlags, rangeFromFlags, type RangeFlags } from './keys.js';

interface MirrorFlags extends ClientFlags, RangeFlags, HistoryFlags {
  /** Addresses, or the name of a cluster. */
  readonly to: string | readonly string[];
  readonly toCa?: string;
  readonly toCert?: string;
  readonly toKey?: string;
  readonly toServername?: string;
  readonly overwrite?: boolean;
  readonly switchOver?: boolean;
  /** Milliseconds. */
  readonly quietPeriod?: number;
  readonly sourceLost?: boolean;
  readonly acceptDataLoss?: boolean;
  readonly shortRevisions?: boolean;
}

/** Interval between progress lines with `--json`. */
const progressIntervalMs = 1_000;

export function addMirrorCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('mirror')))
    .description(
      'copy keys to another cluster and replicate later changes until Ctrl-C; the same command resumes where it stopped',
    )
    .addOption(
      new Option('--to <cluster>', 'the target cluster: host:port of one or more nodes, or a name from clusters.json')
        // Every address contains a colon, so anything else is a cluster name.
        .argParser((text) => (text.includes(':') ? parseEndpoints(text) : parseNonEmpty(text)))
        .makeOptionMandatory(),
    )
    .addOption(fileOption('--to-ca <file>', 'like --ca, for the target'))
    .addOption(fileOption('--to-cert <file>', 'like --cert, for the target'))
    .addOption(fileOption('--to-key <file>', 'like --key, for the target'))
    .option('--to-servername <name>', 'like --servername, for the target', parseNonEmpty)
    .option(
      '--overwrite',
      "copy everything again even if the target has data, and delete the target's keys that the source does not have",
    )
    .option(
      '--switch-over',
      'copy the remaining changes, then end the mirroring so that clients can use the target; fails if the source is still being written',
    )
    .addOption(
      durationOption(
        '--quiet-period <time>',
        'how long --switch-over watches the source for writes (default: 5s)',
      ).conflicts('sourceLost'),
    )
    .addOption(
      new Option(
        '--source-lost',
        'switch over although the source is unreachable; writes that were not yet copied are lost, and the target rejects further mirroring',
      ).conflicts('overwrite'),
    )
    .option(
      '--accept-data-loss',
      'with --overwrite: discard the keys of a target that has been switched over or restored; with --source-lost: accept a part of a transaction that can no longer be undone',
    )
    .addOption(shortRevisionsOption('with --switch-over: '))
    .addOption(keepHistoryOption('--switch-over'))
    .addOption(compactOption('--switch-over'))
    .action((flags: MirrorFlags) =>
      runInterruptibly(({ signal }) => (flags.sourceLost ? runSwitchOver(flags, signal) : runMirror(flags, signal))),
    );
}

async function runMirror(flags: MirrorFlags, signal: AbortSignal): Promise<void> {
  const { Mirror }: typeof MirrorModule = await import('../../mirror/mirror.js');
  const [range, targetFlags] = [rangeFromFlags(flags), targetClientFlags(flags)];
  const { overwrite = false, switchOver = false, quietPeriod: quietMs, shortRevisions, acceptDataLoss } = flags;
  if (acceptDataLoss && !overwrite)
    throw new UsageError('--accept-data-loss can be used only with --overwrite or --source-lost');
  if (shortRevisions && !switchOver) throw new UsageError('--short-revisions can be used only with --switch-over');
  if (quietMs !== undefined && !switchOver) throw new UsageError('--quiet-period can be used only with --switch-over');
  const history = historyChoiceFromFlags(flags);
  if (history !== undefined && !switchOver)
    throw new UsageError('--keep-history and --compact can be used only with --switch-over');
  const reached = { source: false };
  const run = (source: Kvorum): Promise<void> => {
    reached.source = true;
    const options = { source, range, overwrite, switchOver, quietMs, signal, writer: randomUUID(), env: systemEnv };
    const mirrorTo = (target: Kvorum): Promise<void> =>
      followSource(new Mirror({ ...options, target, shortRevisions, history, acceptDataLoss }), flags, signal);
    return withClient(targetFlags, mirrorTo, { needsLeader: true });
  };
  try {
    await withClient(flags, run, { needsLeader: true });
  } catch (error) {
    if (!switchOver || reached.source || !KvorumError.is(error) || !error.retryable) throw error;
    const { code, message, details } = error;
    throw new KvorumError(
      code,
      `the source cannot be reached: ${message}; if it is lost, add --source-lost to switch over and lose the writes that were not yet copied`,
      { details, cause: error },
    );
  }
}

async function runSwitchOver(flags: MirrorFlags, signal: AbortSignal): Promise<void> {
  const takeOverModule = await import('../../mirror/takeover.js');
  const { shortRevisions, acceptDataLoss } = flags;
  const options = { signal, shortRevisions, acceptDataLoss, history: historyChoiceFromFlags(flags) };
  const { phase, revision, partial } = await withClient(targetClientFlags(flags), (target) =>
    takeOverModule.takeOver(target, options),
  );
  if (flags.json) await writeJson({ phase, revision, partial });
  else
    printMessage(
      `switched over at source revision ${revision}; the target does not contain later writes to the source`,
    );
}

/** The connection settings of the target. Flags override those of a named cluster. */
function targetClientFlags({ to, toCa, toCert, toKey, toServername, timeout }: MirrorFlags): ClientFlags {
  const named: Partial<NamedCluster> & Pick<NamedCluster, 'endpoints'> =
    typeof to === 'string' ? loadNamedCluster(to, toCert === undefined) : { endpoints: to };
  const { endpoints, ca, cert, key, servername } = named;
  const tls = { ca: toCa ?? ca, cert: toCert ?? cert, key: toKey ?? key, servername: toServername ?? servername };
  return { endpoints: [...endpoints], ...tls, tokenVariable: 'KVORUM_TO_TOKEN', timeout };
}

async function followSource(
  mirror: MirrorModule.Mirror,
  { json, overwrite, switchOver }: MirrorFlags,
  signal: AbortSignal,
): Promise<void> {
  const report = (): void => {
    const progress = mirror.progress();
    if (progress !== undefined) void writeJson(progress);
  };
  const reportTimer = json ? setInterval(report, progressIntervalMs) : undefined;
  const shown = json ? undefined : new Progress('mirroring', () => describeProgress(mirror.progress()));
  try {
    await mirror.run();
  } finally {
    clearInterval(reportTimer);
    shown?.end();
    if (json) report();
    else if (signal.aborted) {
      const command = overwrite ? 'the same command without --overwrite' : 'the same command';
      printMessage(`stopped ${describeProgress(mirror.progress())}; run ${command} to resume`);
    }
  }
  if (switchOver && !json) {
    printMessage(
      `the target is now an independent cluster; it was at revision ${mirror.progress()?.revision} of the source`,
    );
  }
}

const stateLabels = { catchingUp: ', catching up', stalled: ', stalled', ended: '' };

function describeProgress(progress: MirrorModule.MirrorProgress | undefined): string {
  if (progress === undefined) return 'at the beginning';
  const { phase, revision, written, state, lagMs, trouble } = progress;
  if (trouble !== undefined) return `at revision ${revision} of the source: ${trouble}`;
  if (phase === 'copying') return `while copying revision ${revision} of the source, ${written} keys written`;
  const lag = state === 'live' ? `, ${lagMs} ms behind` : stateLabels[state];
  return `at revision ${revision} of the source${lag}`;
}
