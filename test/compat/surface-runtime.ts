// The part of the public surface that can be read from loaded modules, one line per item.

import type { Command } from 'commander';
import { errorCodes } from '../../src/base/errors.js';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import * as client from '../../src/client/index.js';
import * as kit from '../../src/kit/index.js';
import * as server from '../../src/embedded/index.js';
import { nodeEventKinds } from '../../src/server/observability/log-messages.js';
import { metrics } from '../../src/server/observability/metrics.js';
import * as testing from '../../src/testing/index.js';
import { clusterFileFields, type ClusterFileField } from '../cluster-file-fields.js';
import { asyncSurface } from './surface-async.js';
import { httpSurface } from './surface-http.js';

const entryPoints = { kvorum: client, 'kvorum/server': server, 'kvorum/testing': testing, 'kvorum/kit': kit };

export async function runtimeSurface(): Promise<string[]> {
  return [
    ...Object.entries(entryPoints).flatMap(([entry, values]) =>
      Object.keys(values).map((name) => `export ${entry} ${name}`),
    ),
    ...runnableCommands(await createProgram()).flatMap(commandLines),
    ...Object.entries(exitCodes).map(([name, code]) => `exit-code ${code} ${name}`),
    ...Object.entries(errorCodes).map(
      ([code, { retryable }]) => `error-code ${code} ${retryable ? 'retryable' : 'not-retryable'}`,
    ),
    ...Object.entries(metrics).flatMap(([name, metric]) => [
      `metric ${name} ${metric.type}`,
      ...('labelName' in metric ? [`metric ${name} label ${metric.labelName}`] : []),
    ]),
    ...nodeEventKinds.map((kind) => `log-event ${kind}`),
    ...clusterFileFields().flatMap(settingLines),
    ...Object.entries(server.defaultNodeConfig).flatMap(([name, value]) => defaultLines(name, value)),
    ...httpSurface(),
    ...(await asyncSurface(entryPoints)),
  ];
}

function settingLines({ path, isRequired, types, choices }: ClusterFileField): string[] {
  const details = [...types, ...choices.map((choice) => `choice ${choice}`), ...(isRequired ? [] : ['optional'])];
  return [`setting ${path}`, ...details.map((detail) => `setting ${path} ${detail}`)];
}

function defaultLines(path: string, value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [`default ${path} ${String(value)}`];
  return Object.entries(value).flatMap(([name, inner]) => defaultLines(`${path}.${name}`, inner));
}

function commandLines(command: Command): string[] {
  const name = fullCommandName(command);
  const argumentLines = command.registeredArguments.flatMap(({ required, variadic }, at) => [
    `argument ${at + 1}`,
    ...(required ? [] : [`argument ${at + 1} optional`]),
    ...(variadic ? [`argument ${at + 1} variadic`] : []),
  ]);
  const flagLines = command.options
    .filter(({ hidden }) => !hidden)
    .flatMap(({ long, short, required, optional, envVar, argChoices = [], defaultValue, defaultValueDescription }) => [
      ...[long, short]
        .filter((flag) => flag !== undefined)
        .map((flag) => (required || optional ? `${flag} <value>` : flag)),
      ...(envVar === undefined ? [] : [`${long} env ${envVar}`]),
      ...(defaultValue === undefined
        ? []
        : [`${long} default ${defaultValueDescription ?? portableText(defaultValue)}`]),
      ...argChoices.map((choice) => `${long} choice ${choice}`),
    ]);
  return [`command ${name}`, ...[...argumentLines, ...flagLines].map((line) => `command ${name} ${line}`)];
}

/** A default may be a path, which has backslashes on Windows. */
function portableText(value: unknown): string {
  return String(value).replaceAll('\\', '/');
}
