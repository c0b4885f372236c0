// Options and value parsers that several commands share. A flag overrides its environment variable, which
// overrides the default.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { resolve } from 'node:path';
import { storeLimits } from '../../client/engine/limits.js';
import { connect, type ConsistencyLevel, type Guard, type KvorumClient, type TlsOptions } from '../../client/index.js';
import { applyNamedCluster } from './clusters.js';
import { defaultDevPort, parseEndpoints } from './endpoints.js';
import { UsageError } from './exit-codes.js';
import { runGuarded } from './guard.js';
import { ownOptionsHeading, sharedOptionsHeading } from './help.js';
import { tokenOptions } from './token.js';

/** Where a cluster of `kvorum dev` with default settings listens. */
const defaultEndpoints = [0, 1, 2].map((offset) => `127.0.0.1:${defaultDevPort + offset}`);

/** The default of `--timeout`. */
const defaultTimeoutMs = 5_000;

export interface ClientFlags {
  readonly endpoints: string[];
  /** `ca`, `cert` and `key` are each a file path or PEM text. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly servername?: string | undefined;
  /** The environment variable with the access token for this cluster. With `_FILE` appended, it names a file. */
  readonly tokenVariable?: string | undefined;
  readonly timeout: number;
  readonly json?: boolean;
  /** The locks that every write of the command needs. */
  readonly guards?: readonly Guard[];
}

/** Adds the connection options, `--timeout` and `--json` to a command. */
export function addClientFlags(command: Command): Command {
  command
    .optionsGroup(sharedOptionsHeading)
    .addOption(
      new Option('--endpoints <list>', 'host:port or wss://host:port of one or more nodes, separated by commas')
        .env('KVORUM_ENDPOINTS')
        .argParser(parseEndpoints)
        .default(defaultEndpoints, defaultEndpoints.join(',')),
    );
  return addCredentialFlags(command, 'KVORUM_CLUSTER_NAME')
    .addOption(timeoutOption('give up after this long', defaultTimeoutMs))
    .option('--json', 'print JSON: one document, or one line per record')
    .optionsGroup(ownOptionsHeading);
}

export type CredentialFlags = Pick<ClientFlags, 'ca' | 'cert' | 'key' | 'servername' | 'tokenVariable'>;

/**
 * Adds the certificate options and `--cluster-name`, and looks for a token. A command that puts load on a cluster
 * passes no `nameVariable`, so that the environment alone never points it at a running cluster.
 */
export function addCredentialFlags(command: Command, nameVariable?: string): Command {
  const clusterName = new Option(
    '--cluster-name <name>',
    'read the endpoints and TLS files of this cluster from ~/.config/kvorum/clusters.json',
  ).argParser(parseNonEmpty);
  return (
    command
      .addOption(fileOption('--ca <file>', 'connect with TLS, and trust these CA certificates', 'KVORUM_CA'))
      .addOption(fileOption('--cert <file>', 'client certificate that identifies you to the cluster', 'KVORUM_CERT'))
      // The variable is not KVORUM_KEY, which `watch --exec` sets to the changed key.
      .addOption(fileOption('--key <file>', 'the private key of --cert', 'KVORUM_CERT_KEY'))
      .addOption(
        new Option(
          '--servername <name>',
          'connect with TLS, and use this name instead of the dialed host for SNI and host name checks',
        )
          .argParser(parseNonEmpty)
          .env('KVORUM_SERVERNAME'),
      )
      .addOption(nameVariable === undefined ? clusterName : clusterName.env(nameVariable))
      .hook('preAction', (_command, called) => {
        applyNamedCluster(called);
        const given = ['ca', 'cert', 'key', 'servername'].find((name) => called.getOptionValueSource(name) === 'cli');
        if (given !== undefined && called.getOptionValue('endpoints') === undefined)
          throw new UsageError(`--${given} applies to a running cluster, so it needs --endpoints or --cluster-name`);
        if ((process.env['KVORUM_TOKEN'] ?? process.env['KVORUM_TOKEN_FILE']) !== undefined)
          called.setOptionValue('tokenVariable', 'KVORUM_TOKEN');
      })
  );
}

/** `undefined` if no TLS option is given. */
export function tlsOptionsFromFlags({
  ca,
  cert,
  key,
  servername,
}: CredentialFlags): Record<keyof TlsOptions, string | undefined> | undefined {
  return (ca ?? cert ?? key ?? servername) === undefined
    ? undefined
    : { ca, cert, key, servername, passphrase: process.env['KVORUM_KEY_PASSPHRASE'] };
}

/** An option for a PEM file. `variable` is its environment variable. */
export function fileOption(flags: string, description: string, variable?: string): Option {
  const option = new Option(flags, `${description} (PEM)`).argParser(parseNonEmpty);
  return variable === undefined ? option : option.env(variable);
}

/** Rejects an empty value. Treating it as absent would silently change how the command connects. */
export function parseNonEmpty(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return text;
}

/**
 * Environment variables with which kvorum in a child command connects to the same cluster in the same way.
 */
export function connectionEnvVariables({
  endpoints,
  ca,
  cert,
  key,
  servername,
}: Omit<ClientFlags, 'timeout'>): NodeJS.ProcessEnv {
  const absolute = (file: string | undefined): string | undefined =>
    file === undefined || file.includes('-----BEGIN') ? file : resolve(file);
  return {
    KVORUM_ENDPOINTS: endpoints.join(','),
    KVORUM_CA: absolute(ca),
    KVORUM_CERT: absolute(cert),
    KVORUM_CERT_KEY: absolute(key),
    KVORUM_SERVERNAME: servername,
    // The name has already been resolved into the variables above.
    KVORUM_CLUSTER_NAME: undefined,
  };
}

/** The `--timeout` option, with `description` as its help text. */
export function timeoutOption(description: string, defaultMs: number): Option {
  return durationOption('--timeout <time>', description)
    .env('KVORUM_TIMEOUT')
    .argParser(parseDurationOrMilliseconds)
    .default(defaultMs, formatSeconds(defaultMs));
}

/** An option that takes a duration. Its help text includes the units. */
export function durationOption(flags: string, description: string, examples = '500ms or 5s'): Option {
  return new Option(flags, `${description}: a number with its unit (ms, s, m, h or d), such as ${examples}`).argParser(
    parseDuration,
  );
}

/** Formats milliseconds in the syntax of `--timeout`, such as `5s` or `250ms`. */
function formatSeconds(milliseconds: number): string {
  return milliseconds % 1_000 === 0 ? `${milliseconds / 1_000}s` : `${milliseconds}ms`;
}

export interface WithClientOptions {
  /** Wait for a leader when connecting. Commands such as `status` work without one. */
  readonly needsLeader?: boolean;
  /** Connect only to the endpoints, not to the other members. */
  readonly endpointsOnly?: boolean;
  /** Aborts the wait for a leader. */
  readonly signal?: AbortSignal;
}

/** Runs `action` with a client, and always closes the client afterwards. */
export async function withClient<T>(
  flags: ClientFlags,
  action: (client: KvorumClient) => Promise<T>,
  { needsLeader = false, endpointsOnly, signal }: WithClientOptions = {},
): Promise<T> {
  const { endpoints, tokenVariable, timeout } = flags;
  const files = tlsOptionsFromFlags(flags);
  const token: ReturnType<typeof tokenOptions> = tokenVariable === undefined ? {} : tokenOptions(tokenVariable);
  // A function, so that long-running commands pick up renewed certificate files.
  const tls = files && (() => files);
  const client = await connect({
    endpoints,
    endpointsOnly,
    tls,
    ...token,
    timeoutMs: timeout,
    lazy: !needsLeader,
    signal,
  });
  try {
    return await runGuarded(client, flags.guards ?? [], () => action(client));
  } finally {
    await client.close();
  }
}

const msByUnit = new Map([
  ['ms', 1],
  ['s', 1_000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/**
 * Parses `250ms`, `2.5s` or `1m` as whole milliseconds from 1 to 2^31-1. A bare number is rejected, because
 * users often mean seconds.
 */
export function parseDuration(text: string): number {
  const milliseconds = parseMilliseconds(text);
  if (milliseconds >= 1 && milliseconds <= 2_147_483_647) return milliseconds;
  throw new InvalidArgumentError('It must be a duration from 1ms to 24d, for example 500ms, 5s or 1m.');
}

/** As `parseDuration`, for the TTL of a key, lease or lock, which may be longer than any timeout. */
export function parseTtl(text: string): number {
  const milliseconds = parseMilliseconds(text);
  if (milliseconds >= storeLimits.leaseTtlMsMin && milliseconds <= storeLimits.leaseTtlMsMax) return milliseconds;
  throw new InvalidArgumentError(
    'It must be a duration from 1s to 30d (1000 .. 2592000000 ms), for example 15s, 5m or 12h.',
  );
}

/** Parses the TTL of a key. The client rounds it up to at least a second. */
export function parseKeyTtl(text: string): number {
  const milliseconds = parseMilliseconds(text, Math.ceil);
  if (milliseconds > 0 && milliseconds <= storeLimits.keyTtlMsMax) return milliseconds;
  throw new InvalidArgumentError(
    'It must be a duration above 0 and up to 400d (34560000000 ms), for example 15s, 5m or 12h.',
  );
}

/** Returns NaN if the text is not a duration. */
export function parseMilliseconds(text: string, round = Math.round): number {
  const [, number, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text) ?? [];
  if (number !== undefined && unit === undefined) {
    throw new InvalidArgumentError(`It needs a unit: ${number}s for seconds, ${number}ms for milliseconds.`);
  }
  return round(Number(number) * (msByUnit.get(unit ?? '') ?? Number.NaN));
}

/**
 * As `parseDuration`, but a bare number is milliseconds. Scripts rely on this in `--timeout` and
 * `--consistency`.
 */
export function parseDurationOrMilliseconds(text: string): number {
  return parseDuration(/^\d+(?:\.\d+)?$/.test(text) ? `${text}ms` : text);
}

const bytesByUnit = new Map([
  ['MB', 1e6],
  ['GB', 1e9],
  ['MiB', 2 ** 20],
  ['GiB', 2 ** 30],
]);

/** `512MiB`, `1.5GB` as whole bytes. */
export function parseSize(text: string): number {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(\w+)$/.exec(text) ?? [];
  const bytes = Math.round(Number(number) * (bytesByUnit.get(unit) ?? Number.NaN));
  if (bytes > 0) return bytes;
  throw new InvalidArgumentError('It must be a number with its unit (MiB, GiB, MB or GB), such as 512MiB.');
}

/** A parser for whole numbers from `min` to `max`. */
export function integerParser(min: number, max: number = Number.MAX_SAFE_INTEGER): (text: string) => number {
  const top = max === Number.MAX_SAFE_INTEGER ? '' : ` to ${max}`;
  return (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
    if (!Number.isSafeInteger(value) || value < min || value > max) {
      throw new InvalidArgumentError(`It must be a whole number ${top === '' ? 'of at least ' : 'from '}${min}${top}.`);
    }
    return value;
  };
}

/** A parser for lists of whole numbers separated by commas. */
export function integerListParser(min: number, max: number): (text: string) => number[] {
  const parse = integerParser(min, max);
  return (text) => text.split(',').map((part) => parse(part.trim()));
}

/** A parser for comma-separated words out of `allowed`. */
export function choiceListParser<Word extends string>(allowed: readonly Word[]): (text: string) => Word[] {
  return (text) =>
    text.split(',').map((part) => {
      const word = allowed.find((candidate) => candidate === part.trim());
      if (word === undefined) throw new InvalidArgumentError(`"${part}" is not one of ${allowed.join(', ')}.`);
      return word;
    });
}

/** `linearizable`, `leaderLease`, `serializable`, or a time: the largest staleness allowed. */
export function parseConsistency(text: string): ConsistencyLevel {
  if (text === 'linearizable' || text === 'leaderLease' || text === 'serializable') return text;
  if (/^\d/.test(text)) return { maxStalenessMs: parseDurationOrMilliseconds(text) };
  throw new InvalidArgumentError('It must be linearizable, serializable, leaderLease, or a duration such as 2s.');
}

/** Limit on the input read from stdin. The cluster enforces its own, lower limit. */
const stdinBytesMax = 16 * 1_048_576;

/** All of stdin. Throws `UsageError` beyond 16 MiB. */
export async function readStdin(): Promise<Uint8Array> {
  const parts: Buffer[] = [];
  let length = 0;
  for await (const part of process.stdin as AsyncIterable<Buffer>) {
    length += part.length;
    if (length > stdinBytesMax)
      throw new UsageError(`stdin holds more than ${stdinBytesMax} bytes: too large for a value`);
    parts.push(part);
  }
  return Buffer.concat(parts);
}

/** An option that also accepts `alias`. Help lists it under `flags`, and names the alias. */
export function aliasedOption(flags: string, alias: string, description: string): Option {
  const option = new Option(`${alias}, ${flags}`, `${description}; also ${alias}`);
  option.flags = flags;
  return option;
}
