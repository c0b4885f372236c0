// `kvorum doctor`: checks a running cluster, and says what to do about each finding.

import type { Command } from 'commander';
import { checkEndpoints, checkTls } from '../../client/arguments.js';
import { CredentialSource, readCredentials } from '../../client/links/tls-credentials.js';
import { startupClockSkewMs } from '../../certificates/credentials.js';
import { typedConnectionOptions } from '../terminal/command-text.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import { addClientFlags, tlsOptionsFromFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';
import { tokenFromEnvironment } from '../terminal/token.js';
import { Deadline } from '../deadline.js';
import { findOtherClusters } from '../other-clusters.js';
import { diagnose, diagnosisLines } from '../doctor/diagnosis.js';
import { checkLogRetention } from '../doctor/log-retention-check.js';
import type { HttpOptions } from '../doctor/node-http.js';
import { observeCluster } from '../doctor/observation.js';

/** The check of the logs reads keys, so without a quorum it would take the whole timeout. */
const logCheckMsMax = 2_000;

interface DoctorFlags extends ClientFlags {
  readonly probe: boolean;
}

export function addDoctorCommand(program: Command): void {
  addClientFlags(program.command('doctor'))
    .description('check disks, file limits, clocks, round trips, versions, certificates and failure tolerance')
    .option('--no-probe', 'send no test writes; an idle node then reports its fsync latency since its start')
    .action(runDoctor);
}

async function runDoctor(flags: DoctorFlags, command: Command): Promise<void> {
  const deadline = new Deadline(flags.timeout);
  const observation = await withClient(flags, async (client) => {
    const cluster = await observeCluster(client, await httpOptionsFromFlags(flags), flags.probe, deadline);
    if (!cluster.nodes.some(({ reachable }) => reachable)) return cluster;
    const timeoutMs = Math.min(deadline.leftMs, logCheckMsMax);
    return { ...cluster, logRetention: await checkLogRetention(client, timeoutMs, typedConnectionOptions(command)) };
  });
  const otherClusters = await findOtherClusters(flags, observation.status, deadline);
  const diagnosis = diagnose({ ...observation, otherClusters });
  if (flags.json) await writeJson(diagnosis);
  else for (const line of diagnosisLines(diagnosis)) await writeLine(line);
  if (observation.nodes.every(({ reachable, isBootstrapping }) => !reachable && !isBootstrapping))
    throw new NonZeroResultError('unavailable', 'no node is reachable');
  if (diagnosis.status === 'ok') return;
  const failed = diagnosis.checks.filter(({ status }) => status === diagnosis.status).map(({ name }) => name);
  throw new NonZeroResultError(diagnosis.status, `${diagnosis.status} findings in: ${failed.join(', ')}`);
}

export async function httpOptionsFromFlags(flags: ClientFlags): Promise<HttpOptions> {
  const { endpoints, tokenVariable, timeout } = flags;
  const token = tokenVariable === undefined ? undefined : tokenFromEnvironment(tokenVariable);
  const tls = tlsOptionsFromFlags(flags);
  if (!checkEndpoints(endpoints, tls !== undefined).isSecure)
    return { credentials: undefined, token, timeoutMs: timeout };
  const given = checkTls(tls ?? {});
  const credentials = new CredentialSource(await readCredentials(given, startupClockSkewMs), undefined);
  return { credentials, token, timeoutMs: timeout };
}
