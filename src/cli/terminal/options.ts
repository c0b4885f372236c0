// The options that several commands share, read once and the same everywhere: flag over environment over
// default.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { resolve } from 'node:path';
import { storeLimits } from '../../client/engine/limits.js';
import { connect, type ConsistencyLevel, type KvorumClient } from '../../client/index.js';
import { takeNamedCluster } from './clusters.js';
import { defaultDevPort, parseEndpoints } from './endpoints.js';
import { UsageError } from './exit-codes.js';

/** Where a cluster of `kvorum dev` with default settings listens. */
const defaultEndpoints = [0, 1, 2].map((offset) => `127.0.0.1:${defaultDevPort + offset}`);

/** Milliseconds that a command waits for the cluster unless told otherwise. */
const defaultTimeoutMs = 5_000;

export interface ClientFlags {
  readonly endpoints: string[];
  /** Each the path of a file, or what stands in it. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly timeout: number;
  readonly json?: boolean;
}

/** Adds to a command that talks to a cluster how it finds and reaches it, `--timeout` and `--json`. */
export function addClientFlags(command: Command): Command {
  return (
    command
      .addOption(
        new Option(
          '--endpoints <list>',
          'host:port or wss://host:port of one or more nodes, separated by commas',
        )
          .env('KVORUM_ENDPOINTS')
          .argParser(parseEndpoints)
          .default(defaultEndpoints, defaultEndpoints.join(',')),
      )
      .addOption(fileOption('--ca <file>', 'connect with TLS, and trust these CA certificates', 'KVORUM_CA'))
      .addOption(
        fileOption('--cert <file>', 'client certificate that identifies you to the cluster', 'KVORUM_CERT'),
      )
      // KVORUM_KEY is the key of a change, for what `watch --exec` runs.
      .addOption(fileOption('--key <file>', 'the private key of --cert', 'KVORUM_CERT_KEY'))
      .addOption(
        new Option(
          '--cluster-name <name>',
          'read the endpoints and TLS files of this cluster from ~/.config/kvorum/clusters.json',
        )
          .env('KVORUM_CLUSTER_NAME')
          .argParser(parseFilled),
      )
      .addOption(timeoutOption('give up after this long', defaultTimeoutMs))
      .option('--json', 'print JSON: one document, or one line per record')
      .hook('preAction', (_command, called) => takeNamedCluster(called))
  );
}

/** `variable`: of the environment, which it can come from too. */
export function fileOption(flags: string, words: string, variable?: string): Option {
  const option = new Option(flags, `${words} (PEM)`).argParser(parseFilled);
  return variable === undefined ? option : option.env(variable);
}

/** An empty flag is a mistake: without the flag the command would connect in another way. */
export function parseFilled(text: string): string {
  if (text === '') throw new InvalidArgumentError('It must not be empty.');
  return text;
}

/** For what a command runs: there kvorum reaches the same cluster in the same way. */
export function connectionVariables({ endpoints, ca, cert, key }: ClientFlags): NodeJS.ProcessEnv {
  const fromRoot = (file: string | undefined): string | undefined =>
    file === undefined || file.includes('-----BEGIN') ? file : resolve(file);
  return {
    KVORUM_ENDPOINTS: endpoints.join(','),
    KVORUM_CA: fromRoot(ca),
    KVORUM_CERT: fromRoot(cert),
    KVORUM_CERT_KEY: fromRoot(key),
    // What it stands for is in the others.
    KVORUM_CLUSTER_NAME: undefined,
  };
}

/** `--timeout` with `words` for what it limits. The default is in milliseconds. */
export function timeoutOption(words: string, defaultMs: number): Option {
  return timeOption('--timeout <time>', words)
    .env('KVORUM_TIMEOUT')
    .argParser(parseDurationOrMilliseconds)
    .default(defaultMs, formatSeconds(defaultMs));
}

/** An option that takes a time: all say how it is written. */
export function timeOption(flags: string, words: string): Option {
  return new Option(
    flags,
    `${words}: a number with its unit (ms, s, m, h or d), such as 500ms or 5s`,
  ).argParser(parseDuration);
}

/** Milliseconds as people and `--timeout` write them: `5s`, `250ms`. */
function formatSeconds(milliseconds: number): string {
  return milliseconds % 1_000 === 0 ? `${milliseconds / 1_000}s` : `${milliseconds}ms`;
}

export interface WithClientOptions {
  /** Waits until there is one. What needs none, such as a status, works without. */
  readonly needsLeader?: boolean;
  /** Ends that wait. */
  readonly signal?: AbortSignal;
}

/** Runs `action` with a client and closes it whatever happens. */
export async function withClient<T>(
  flags: ClientFlags,
  action: (client: KvorumClient) => Promise<T>,
  { needsLeader = false, signal }: WithClientOptions = {},
): Promise<T> {
  const { endpoints, ca, cert, key, timeout } = flags;
  // A function, so that what runs for long reads files again that were renewed.
  const tls =
    (ca ?? cert ?? key) === undefined
      ? undefined
      : () => ({ ca, cert, key, passphrase: process.env['KVORUM_KEY_PASSPHRASE'] });
  const client = await connect({ endpoints, tls, timeoutMs: timeout, lazy: !needsLeader, signal });
  try {
    return await action(client);
  } finally {
    await client.close();
  }
}

const unitsMs = new Map([
  ['ms', 1],
  ['s', 1_000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/**
 * `250ms`, `2.5s`, `1m` as whole milliseconds from 1 to 2^31-1. A bare number is refused: half of those who
 * write one mean seconds.
 */
export function parseDuration(text: string): number {
  const milliseconds = millisecondsOf(text);
  if (milliseconds >= 1 && milliseconds <= 2_147_483_647) return milliseconds;
  throw new InvalidArgumentError('It must be a time from 1ms to 24d, for example 500ms, 5s or 1m.');
}

/** As `parseDuration`, for the TTL of a key, lease or lock, which may be longer than any timeout. */
export function parseTtl(text: string): number {
  const milliseconds = millisecondsOf(text);
  if (milliseconds >= storeLimits.leaseTtlMsMin && milliseconds <= storeLimits.leaseTtlMsMax)
    return milliseconds;
  throw new InvalidArgumentError(
    'It must be a time from 1s to 30d (1000 .. 2592000000 ms), for example 15s, 5m or 12h.',
  );
}

/** NaN for what is not a time. */
function millisecondsOf(text: string): number {
  const [, number, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(text) ?? [];
  if (number !== undefined && unit === undefined) {
    throw new InvalidArgumentError(
      `It needs its unit: ${number}s for seconds, ${number}ms for milliseconds.`,
    );
  }
  return Math.round(Number(number) * (unitsMs.get(unit ?? '') ?? Number.NaN));
}

/** As `parseDuration`, but a bare number is milliseconds. Scripts rely on this in `--timeout` and `--consistency`. */
export function parseDurationOrMilliseconds(text: string): number {
  return parseDuration(/^\d+(?:\.\d+)?$/.test(text) ? `${text}ms` : text);
}

const unitsBytes = new Map([
  ['MB', 1e6],
  ['GB', 1e9],
  ['MiB', 2 ** 20],
  ['GiB', 2 ** 30],
]);

/** `512MiB`, `1.5GB` as whole bytes. */
export function parseSize(text: string): number {
  const [, number, unit = ''] = /^(\d+(?:\.\d+)?)(\w+)$/.exec(text) ?? [];
  const bytes = Math.round(Number(number) * (unitsBytes.get(unit) ?? Number.NaN));
  if (bytes > 0) return bytes;
  throw new InvalidArgumentError('It must be a number with its unit (MiB, GiB, MB or GB), such as 512MiB.');
}

/** A parser for whole numbers from `least` to `most`. */
export function integerParser(
  least: number,
  most: number = Number.MAX_SAFE_INTEGER,
): (text: string) => number {
  const top = most === Number.MAX_SAFE_INTEGER ? '' : ` to ${most}`;
  return (text) => {
    const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
    if (!Number.isSafeInteger(value) || value < least || value > most) {
      throw new InvalidArgumentError(
        `It must be a whole number ${top === '' ? 'of at least ' : 'from '}${least}${top}.`,
      );
    }
    return value;
  };
}

/** A parser for lists of whole numbers separated by commas. */
export function integerListParser(least: number, most: number): (text: string) => number[] {
  const parse = integerParser(least, most);
  return (text) => text.split(',').map((part) => parse(part.trim()));
}

/** A parser for comma-separated words out of `allowed`. */
export function wordListParser<Word extends string>(allowed: readonly Word[]): (text: string) => Word[] {
  return (text) =>
    text.split(',').map((part) => {
      const word = allowed.find((candidate) => candidate === part.trim());
      if (word === undefined)
        throw new InvalidArgumentError(`"${part}" is not one of ${allowed.join(', ')}.`);
      return word;
    });
}

/** `linearizable`, `leaderLease`, `serializable`, or a time: the largest staleness allowed. */
export function parseConsistency(text: string): ConsistencyLevel {
  if (text === 'linearizable' || text === 'leaderLease' || text === 'serializable') return text;
  if (/^\d/.test(text)) return { maxStalenessMs: parseDurationOrMilliseconds(text) };
  throw new InvalidArgumentError('It must be linearizable, serializable, leaderLease, or a time such as 2s.');
}

/** Most bytes a command takes from stdin; what the cluster takes is less, and it says so. */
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
