// Resolves `--cluster-name` from the user's `clusters.json`, which maps names to endpoints and TLS files. The
// file must not be writable by other users, who could redirect commands to their own cluster. Errors include
// the file and the field.

import type { Command } from 'commander';
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { pathArgument, shellCommand } from '../../base/printed-command.js';
import { parseJsonStrictly } from '../../base/json.js';
import { decodeFileText } from '../../base/file-text.js';
import { parseIdentityUri } from '../../certificates/identity.js';
import { decodePemText, readCertificates } from '../../certificates/pem.js';
import { parseSubjectNames } from '../../certificates/x509.js';
import { parseEndpoints } from './endpoints.js';
import { UsageError } from './exit-codes.js';
import { correctedCommand } from './typed-line.js';

/** One cluster's entry, with absolute paths. */
export interface NamedCluster {
  readonly endpoints: readonly string[];
  readonly ca: string | undefined;
  readonly cert: string | undefined;
  readonly key: string | undefined;
  readonly servername: string | undefined;
  /** The user that `cert` must identify. */
  readonly user: string | undefined;
}

/** Throws an error that has the file and field, followed by `message`. */
type ThrowFieldError = (field: keyof NamedCluster | '', message: string) => never;

const fieldNames = ['endpoints', 'ca', 'cert', 'key', 'user', 'servername'] as const;
const clusterOptionNames = ['endpoints', 'ca', 'cert', 'key', 'servername'] as const;
const exampleClustersJson =
  '{ "shop": { "endpoints": ["db1:7401"], "ca": "ca.crt", "cert": "me.crt", "key": "me.key" } }';

/**
 * Fills in a command's connection options from the named cluster. Explicit flags always win. If the name
 * comes from the environment, the other environment variables win too. If the name is given as a flag, the
 * named cluster overrides those variables, because they may describe another cluster. Throws `UsageError`.
 */
export function applyNamedCluster(command: Command): void {
  const name = command.getOptionValue('clusterName') as string | undefined;
  if (name === undefined) return;
  const stronger = command.getOptionValueSource('clusterName') === 'cli' ? ['cli'] : ['cli', 'env'];
  const missing = clusterOptionNames.filter((option) => !stronger.includes(command.getOptionValueSource(option) ?? ''));
  const cluster = loadNamedCluster(name, missing.includes('cert'));
  for (const option of missing) command.setOptionValueWithSource(option, cluster[option], 'config');
  refuseOtherEndpoints(command, name, cluster);
}

/** A flag may override a variable, but two flags or two variables must not name different nodes. */
function refuseOtherEndpoints(command: Command, name: string, cluster: NamedCluster): void {
  const source = command.getOptionValueSource('endpoints');
  if (source !== command.getOptionValueSource('clusterName')) return;
  const endpoints = command.getOptionValue('endpoints') as readonly string[];
  const addressOf = (endpoint: string): string => endpoint.replace(/^wss?:\/\//, '').toLowerCase();
  if (endpoints.every((endpoint) => cluster.endpoints.map(addressOf).includes(addressOf(endpoint)))) return;
  const problem = `names ${endpoints.join(',')}, but the cluster ${name} is at ${cluster.endpoints.join(',')}`;
  if (source === 'env')
    throw new UsageError(`KVORUM_ENDPOINTS ${problem}: unset either KVORUM_ENDPOINTS or KVORUM_CLUSTER_NAME`);
  const corrected = correctedCommand(command, { omit: ({ option }) => option.name() === 'endpoints' });
  throw new UsageError(`--endpoints ${problem}: omit either --cluster-name or --endpoints, as in: ${corrected}`);
}

/**
 * Looks up a cluster. With `usesCert`, also checks its certificate against its `user`. Throws `UsageError`.
 */
export function loadNamedCluster(name: string, usesCert: boolean): NamedCluster {
  const path = clustersFilePath();
  const reject: ThrowFieldError = (field, message) => {
    throw new UsageError(`${path}: ${field === '' ? name : `${name}.${field}`} ${message}`);
  };
  const cluster = parseCluster(readClusterEntry(path, name), dirname(path), reject);
  if (usesCert) checkUser(cluster, reject);
  return cluster;
}

function clustersFilePath(): string {
  const { XDG_CONFIG_HOME: directory = '' } = process.env;
  // The XDG specification says to ignore a relative path.
  return join(isAbsolute(directory) ? directory : join(homedir(), '.config'), 'kvorum', 'clusters.json');
}

/** The file's entry for this name, not yet validated. */
function readClusterEntry(path: string, name: string): unknown {
  let clusters: unknown;
  try {
    clusters = parseJsonStrictly(decodeFileText(readProtectedFile(path)));
  } catch (error) {
    if (error instanceof UsageError) throw error;
    const { code, message } = error as NodeJS.ErrnoException;
    if (error instanceof SyntaxError) throw new UsageError(`${path} cannot be read: invalid JSON at ${message}`);
    if (code === 'ENOENT')
      throw new UsageError(
        `${path} does not exist: create it and define the cluster ${name}, for example ${exampleClustersJson}`,
      );
    throw new UsageError(`${path} cannot be read: ${message}`);
  }
  if (!isObject(clusters)) throw new UsageError(`${path} must be an object, such as ${exampleClustersJson}`);
  if (Object.hasOwn(clusters, name)) return clusters[name];
  const names = Object.keys(clusters).join(', ');
  throw new UsageError(`${path} has no cluster ${name}; it has ${names === '' ? 'none' : names}`);
}

/** Reads a file, after checking that other users cannot write to it. */
function readProtectedFile(path: string): Uint8Array {
  const descriptor = openSync(path, 'r');
  try {
    const { mode, uid } = fstatSync(descriptor);
    // Windows has no POSIX user IDs or modes.
    const account = process.getuid?.();
    if (account !== undefined && uid !== account && uid !== 0) {
      throw new UsageError(`${path} belongs to another account, which could redirect you to another cluster`);
    }
    if (account !== undefined && (mode & 0o022) !== 0) {
      throw new UsageError(
        `${path} is writable by other users, who could redirect you to another cluster: run ${shellCommand`chmod go-w ${pathArgument(path)}`}`,
      );
    }
    return readFileSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function parseCluster(fields: unknown, directory: string, reject: ThrowFieldError): NamedCluster {
  if (!isObject(fields)) return reject('', `must be an object; its fields are ${fieldNames.join(', ')}`);
  const unknownField = Object.keys(fields).find((name) => !fieldNames.some((known) => known === name));
  if (unknownField !== undefined) reject('', `has no field ${unknownField}; the fields are ${fieldNames.join(', ')}`);
  const decodeYamlText = (name: keyof NamedCluster): string | undefined => {
    const value = fields[name];
    if (value === undefined || (typeof value === 'string' && value !== '')) return value;
    return reject(name, 'must be a non-empty string');
  };
  const fileOf = (name: keyof NamedCluster): string | undefined => {
    const file = decodeYamlText(name);
    if (file?.includes('-----BEGIN')) reject(name, 'must be the path of a file, not its contents');
    return file === undefined ? undefined : resolve(directory, file);
  };
  return {
    endpoints: checkEndpoints(fields['endpoints'], reject),
    ca: fileOf('ca'),
    cert: fileOf('cert'),
    key: fileOf('key'),
    servername: decodeYamlText('servername'),
    user: decodeYamlText('user'),
  };
}

function checkEndpoints(value: unknown, reject: ThrowFieldError): string[] {
  if (!Array.isArray(value) || !value.every((each) => typeof each === 'string')) {
    return reject('endpoints', 'must be an array of host:port');
  }
  try {
    return parseEndpoints(value.join(','));
  } catch (error) {
    return reject('endpoints', `is invalid: ${(error as Error).message}`);
  }
}

/** Checks that the certificate identifies the expected user, to catch mixed-up files. */
function checkUser({ user, cert }: NamedCluster, reject: ThrowFieldError): void {
  if (user === undefined) return;
  if (cert === undefined) return reject('user', 'requires the field cert');
  let found: string[];
  try {
    const own = readCertificates({ source: cert, text: decodePemText(readFileSync(cert)) }).find(({ ca }) => !ca);
    const uris = own === undefined ? [] : parseSubjectNames(own).uris;
    found = uris.flatMap((uri) => parseIdentityUri(uri) ?? []).map(({ kind, name }) => `${kind} ${name}`);
  } catch (error) {
    return reject('cert', `cannot be read: ${(error as Error).message}`);
  }
  if (found.includes(`user ${user}`)) return;
  reject('user', `is ${user}, but ${cert} identifies ${found.length === 0 ? 'no user' : found.join(', ')}`);
}
