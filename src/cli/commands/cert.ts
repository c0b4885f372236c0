// Defines the `kvorum cert` commands, which manage certificates for mutual TLS. Their implementation is
// loaded only when one runs, because the cluster file validator is slow to load.

import { Option, type Command } from 'commander';
import { defaultCertDirectory } from '../../certificates/file-names.js';
import type * as Actions from '../certificates/actions.js';
import { renewWithinDays, warnWithinDays } from '../certificates/defaults.js';
import { integerParser, aliasedOption } from '../terminal/options.js';

export function addCertificateCommands(program: Command): void {
  const cert = program
    .command('cert')
    .description('manage the certificate authority (CA) and the certificates of nodes and users');
  addInitCommand(cert);
  addNodeCommand(cert);
  addUserCommand(cert);
  addSignCommand(cert);
  addRenewCommand(cert);
  addRotateCommand(cert);
  addShowCommand(cert);
}

const loadActionsModule = (): Promise<typeof Actions> => import('../certificates/actions.js');

/** A hundred years. */
const daysMax = 36_500;

function addCommonFlags(command: Command): Command {
  return command
    .addOption(
      aliasedOption('--folder <directory>', '--dir', 'directory of the certificates').default(defaultCertDirectory),
    )
    .option('--json', 'print JSON: one line per certificate');
}

function addDaysFlag(command: Command, days: number): Command {
  return command.option('--days <count>', 'validity period in days', integerParser(1, daysMax), days);
}

function addClusterFlag(command: Command): Command {
  return command.addOption(
    new Option('--cluster <file>', 'JSON file with the name and the members of the cluster').env('KVORUM_CLUSTER'),
  );
}

const collectValues = (one: string, others: readonly string[] = []): string[] => [...others, one];

function addInitCommand(cert: Command): void {
  addDaysFlag(addCommonFlags(cert.command('init')), 3_650)
    .description('create the CA of a cluster; anyone with its key can grant access to the cluster')
    .argument('<cluster>', 'the name of the cluster')
    .action(async (cluster: string, flags: Actions.SigningFlags) =>
      (await loadActionsModule()).runInit(cluster, flags),
    );
}

function addNodeCommand(cert: Command): void {
  addDaysFlag(addCommonFlags(addClusterFlag(cert.command('node'))), 365)
    .description('create keys and certificates for nodes, or signing requests if the CA key is on another machine')
    .argument('<ids...>', 'node IDs')
    .option(
      '--host <host>',
      'host name or IP address of the nodes, added to localhost and the host in the cluster file; can be repeated',
      collectValues,
    )
    .action(async (ids: string[], flags: Actions.IssueFlags) =>
      (await loadActionsModule()).runIssue('node', ids, flags),
    );
}

function addUserCommand(cert: Command): void {
  addDaysFlag(addCommonFlags(addClusterFlag(cert.command('user'))), 365)
    .description('create keys and certificates for users, or signing requests if the CA key is on another machine')
    .argument('<names...>', 'user names, such as the name of a service')
    .action(async (names: string[], flags: Actions.SigningFlags) =>
      (await loadActionsModule()).runIssue('user', names, flags),
    );
}

function addSignCommand(cert: Command): void {
  addDaysFlag(addCommonFlags(cert.command('sign')), 365)
    .description('sign requests with the local CA; each certificate is written next to its request')
    .argument('<requests...>', 'signing requests that kvorum cert created on another machine')
    .action(async (requests: string[], flags: Actions.SigningFlags) =>
      (await loadActionsModule()).runSign(requests, flags),
    );
}

function addRenewCommand(cert: Command): void {
  addCommonFlags(cert.command('renew'))
    .description(`renew the certificates that expire within ${renewWithinDays} days, keeping their keys`)
    .argument('[names...]', 'renew only these nodes and users, regardless of expiry')
    .option('--all', 'renew every certificate, regardless of expiry')
    .option(
      '--host <host>',
      'host name or IP address that replaces the current hosts of the named nodes; can be repeated',
      collectValues,
    )
    .action(async (names: string[], flags: Actions.RenewalFlags) => (await loadActionsModule()).runRenew(names, flags));
}

function addRotateCommand(cert: Command): void {
  addCommonFlags(cert.command('rotate'))
    .description('replace the CA without downtime: run this three times, and follow its instructions between the steps')
    .option('--yes', 'confirm that the instructions of the previous step were followed')
    .action(async (flags: Actions.CertFlags) => (await loadActionsModule()).runRotate(flags));
}

function addShowCommand(cert: Command): void {
  addCommonFlags(cert.command('show'))
    .description(`show certificates, and warn about those that expire within ${warnWithinDays} days`)
    .argument('[path]', 'a certificate file, a directory, or host:port of a running node')
    .action(async (path: string | undefined, flags: Actions.CertFlags) =>
      (await loadActionsModule()).runShow(path, flags),
    );
}
