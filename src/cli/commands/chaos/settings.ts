// The settings of one chaos run, and the command line that repeats it.

import { formatCommand } from '../../../chaos/format.js';
import {
  appFaults,
  clientSideFaults,
  defaultFaults,
  storageFaults,
  tlsFaults,
  type FaultName,
} from '../../../chaos/plan.js';
import type { ProgramSettings } from '../../../chaos/programs.js';
import type { ChaosEvidence } from '../../../chaos/run.js';
import type { ChaosScenario } from '../../../chaos/scenario.js';
import type { Check } from '../../../chaos/verdict.js';
import type { TlsOptions } from '../../../client/index.js';

export interface CheckedScenario extends ChaosScenario {
  /** Returns more checks, and more sections for the report. The nodes have stopped, and their data still exists. */
  evaluate(evidence: ChaosEvidence): Promise<{ readonly checks: readonly Check[]; readonly html: string }>;
}

/** Each field has the meaning of the option of `kvorum chaos` with its name. */
export interface ChaosSettings {
  readonly seed: number;
  readonly seconds: number;
  readonly faults: readonly FaultName[];
  /** Use the default plan for programs, which has only some of `faults`. It stands for the absence of `--faults`. */
  readonly isPaced?: boolean | undefined;
  /** Set for `--thorough`, which replaces the default plan for programs. */
  readonly thorough?: { readonly compacts: boolean } | undefined;
  readonly verbose?: boolean | undefined;
  /** Ignored with `endpoints`. */
  readonly nodes: number;
  /** The port of the first node. By default the nodes get free ports. */
  readonly port?: number | undefined;
  /** The round trip between the nodes, which no fault shortens. Default: 0. */
  readonly roundTripMs?: number | undefined;
  readonly clients: number;
  readonly keys: number;
  /** A running cluster. It excludes `tls`, `mirror` and `programs`. */
  readonly endpoints?: readonly string[] | undefined;
  /** For the running cluster. */
  readonly credentials?: { readonly tls: TlsOptions | undefined; readonly token: string | undefined } | undefined;
  readonly tls?: boolean | undefined;
  readonly mirror?: boolean | undefined;
  readonly out?: string | undefined;
  readonly programs?: ProgramSettings | undefined;
  /** Only for scripts. It replaces `faults`. */
  readonly scenario?: CheckedScenario | undefined;
}

export const defaultCommandTimeoutMs = 30_000;

/**
 * The default faults on a cluster that the run starts. A run with programs has no storage faults: a client sees them
 * only as delays, and they would take the place of the faults that find a program's bugs.
 */
export function defaultFaultsFor(hasTls: boolean, programs: ProgramSettings | undefined): readonly FaultName[] {
  const hasApps = programs !== undefined && programs.appCommands.length > 0;
  return [
    ...defaultFaults,
    ...(programs === undefined ? storageFaults : []),
    ...(hasTls ? tlsFaults : []),
    ...(hasApps ? appFaults : []),
  ];
}

/** The command is printed and stored in the report, so it gets only paths, and never the contents of a PEM file. */
function formatCertificateFlags(tls: TlsOptions | undefined): string[] {
  return (['ca', 'cert', 'key'] as const).flatMap((name) => {
    const file = tls?.[name];
    return typeof file === 'string' && !file.includes('-----BEGIN') ? [`--${name}`, file] : [];
  });
}

/** The command line that plans the same faults and runs the same programs. */
export function formatRepeatCommand(settings: ChaosSettings): string {
  const { seed, seconds, faults, nodes, clients, keys, endpoints, tls = false, mirror, programs } = settings;
  const { command = [], appCommands = [], checkCommand, timeoutMs = defaultCommandTimeoutMs } = programs ?? {};
  const { roundTripMs = 0 } = settings;
  const defaults = endpoints === undefined ? defaultFaultsFor(tls, programs) : clientSideFaults;
  // With a command or services, `--faults` selects another plan even if it lists the defaults.
  const isDefaultPlan =
    command.length + appCommands.length > 0 ? settings.isPaced === true : faults.join() === defaults.join();
  return formatCommand([
    ...['kvorum', 'chaos', '--seed', String(seed)],
    ...(endpoints === undefined ? ['--nodes', String(nodes)] : ['--endpoints', endpoints.join()]),
    ...formatCertificateFlags(settings.credentials?.tls),
    ...(settings.port === undefined ? [] : ['--port', String(settings.port)]),
    ...(roundTripMs === 0 ? [] : ['--round-trip', `${roundTripMs}ms`]),
    ...['--seconds', String(seconds), '--clients', String(clients), '--keys', String(keys)],
    ...(isDefaultPlan ? [] : ['--faults', faults.join() || 'none']),
    ...(settings.thorough === undefined ? [] : ['--thorough']),
    ...(settings.thorough?.compacts === false ? ['--no-compaction'] : []),
    ...(tls ? ['--tls'] : []),
    ...(mirror === true ? ['--mirror'] : []),
    ...appCommands.flatMap((app) => ['--app', app]),
    ...(checkCommand === undefined ? [] : ['--check', checkCommand]),
    ...(timeoutMs === defaultCommandTimeoutMs ? [] : ['--command-timeout', `${timeoutMs}ms`]),
    ...(command.length === 0 ? [] : ['--', ...command]),
  ]);
}
