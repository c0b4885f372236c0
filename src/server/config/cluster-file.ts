// Parses and validates the cluster file, which lists the initial members and the node settings. Its member
// list only bootstraps the cluster; afterwards the data directory is authoritative. Errors name the file and
// the field.

import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { z } from 'zod';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { parseJsonStrictly } from '../../base/json.js';
import type { Settings, SettingValues } from '../../base/settings.js';
import { decodeFileText } from '../../base/file-text.js';
import { defaultCertDirectory } from '../../certificates/file-names.js';
import { commonNamePrefix, parseIdentityPath, isValidIdentityName, nameRuleText } from '../../certificates/identity.js';
import type { Member } from '../../wire/clients/responses.js';
import { isNodeId, nodeIdRuleText } from '../../wire/node-id.js';
import { findAddressProblem } from './address.js';
import { auditSchema, type AuditConfig } from './audit.js';
import { backupSchema, type BackupConfig } from './backup.js';
import { readCgroupMemoryLimit } from './cgroup.js';
import { etcdSchema, findAdvertiseProblem, type EtcdConfig } from './etcd.js';
import { httpSchema, type HttpConfig } from './http.js';
import { metricsSchema, type MetricsConfig } from './metrics.js';
import { jwtSchema, type JwtConfig } from './jwt.js';
import { countFittingClients, defaultBufferedBytesMax, splitMemoryBudget } from './memory-budget.js';
import {
  defaultConnectionStreamsMax,
  defaultNodeConfig,
  nodeSettings,
  validateNodeConfig,
  membersMax,
  type NodeConfig,
  type SettingGroup,
} from './node-config.js';
import { isPriority, priorityRuleText } from './priority.js';
import { resolveRaftTimeouts } from './raft-timeouts.js';
import type { TlsConfig } from './tls.js';

/** The contents of a cluster file. */
export interface ClusterConfig {
  /** The cluster name used in its certificates. */
  readonly name?: string | undefined;
  /** The 1 to 7 members, each with its id and address (host:port). */
  readonly members: readonly Member[];
  /** The members as the file lists them, if `kvorum start` has changed its own entry in `members`. @internal */
  readonly fileMembers?: readonly Member[];
  /** The absolute path of the file, if the configuration was read from one. @internal */
  readonly file?: string | undefined;
  /** The host:port that a member binds, if it differs from its advertised address. */
  readonly listenOf: ReadonlyMap<NodeId, string>;
  /** The host:port where a member serves health checks without TLS. */
  readonly healthOf?: ReadonlyMap<NodeId, string>;
  /** The members' priorities for leadership. A node reads only its own. */
  readonly priorityOf?: ReadonlyMap<NodeId, number>;
  /** The node settings, with defaults filled in. */
  readonly node: NodeConfig;
  /** @internal The clients that surely fit the memory limit, if they are fewer than the default of `limits.clientsMax`. */
  readonly memoryClientsMax?: number | undefined;
  /** The TLS settings; `undefined` turns off encryption and client authentication. */
  readonly tls?: TlsConfig | undefined;
  /** The settings of the HTTP API, which is on by default. */
  readonly http?: HttpConfig | undefined;
  /** The settings of the etcd API, which is on by default. */
  readonly etcd?: EtcdConfig | undefined;
  /** Accepts the JWTs of one issuer as tokens. Off by default. */
  readonly jwt?: JwtConfig | undefined;
  /** The metrics that are off by default. */
  readonly metrics?: MetricsConfig | undefined;
  /** The settings of the audit log. */
  readonly audit?: AuditConfig | undefined;
  /** The settings of scheduled backups, which are off by default. */
  readonly backup?: BackupConfig | undefined;
}

/** The schema of a settings group, with every setting optional. Bounds are checked later. */
function settingsSchema<S extends Settings>(settings: S): z.ZodType<Partial<SettingValues<S>>> {
  const fields = Object.keys(settings).map((name) => [name, z.number().optional()] as const);
  return z.strictObject(Object.fromEntries(fields)) as unknown as z.ZodType<Partial<SettingValues<S>>>;
}

const settingGroups = {
  raft: settingsSchema(nodeSettings.raft).optional(),
  wal: settingsSchema(nodeSettings.wal).optional(),
  limits: settingsSchema(nodeSettings.limits).optional(),
  store: settingsSchema(nodeSettings.store).optional(),
  history: settingsSchema(nodeSettings.history).optional(),
  snapshot: settingsSchema(nodeSettings.snapshot).optional(),
  memory: settingsSchema(nodeSettings.memory).optional(),
  scrub: settingsSchema(nodeSettings.scrub).optional(),
} satisfies Record<SettingGroup, z.ZodType>;

const addressSchema = z.string().superRefine((text, context) => {
  const fault = findAddressProblem(text);
  if (fault !== undefined) context.addIssue({ code: 'custom', message: fault });
});

const addressMapSchema = z.record(
  z.string(),
  z.string().refine((path) => parseIdentityPath('x', path) !== undefined, 'must be node/<id> or user/<name>'),
);

const tlsSchema = z.strictObject({
  /** The directory of the TLS files, relative to the cluster file. Default: `certs`. */
  folder: z.string().min(1).optional(),
  ca: z.string().min(1).optional(),
  cert: z.string().min(1).optional(),
  key: z.string().min(1).optional(),
  denied: z.string().min(1).optional(),
  /** `none` lets clients connect without a certificate. Default: `required`. */
  clients: z.enum(['required', 'none']).optional(),
  names: addressMapSchema.optional(),
});

/** @internal The shape of the file. The manual's list of settings and the schema of the Helm chart are derived from it. */
export const clusterFileSchema = z.strictObject({
  /** The cluster name used in its certificates. Required with `tls`. */
  name: z.string().refine(isValidIdentityName, `must be ${nameRuleText}`).optional(),
  tls: tlsSchema.optional(),
  members: z
    .array(
      z.strictObject({
        /** The name of the node, as given to `--node`. */
        id: z.string().refine(isNodeId, `must be ${nodeIdRuleText}`),
        /** The host:port at which other members and clients reach the node. */
        address: addressSchema,
        /** The host:port that the node binds, if it differs from `address`. */
        listen: addressSchema.optional(),
        /** A host:port at which the node serves health checks without TLS. */
        health: addressSchema.optional(),
        /** The priority for leadership, from 0 to 1,000. Default: 0. */
        priority: z.number().refine(isPriority, `must be ${priorityRuleText}`).optional(),
      }),
    )
    .min(1)
    .max(membersMax),
  /** Whether the leader serves reads of level `leaderLease` without contacting a quorum. Default: `false`. */
  leaderLease: z.boolean().optional(),
  /** Whether the leader drops history when a voter is short of disk space. Default: `true`. */
  dropHistoryOnLowDisk: z.boolean().optional(),
  ...settingGroups,
  http: httpSchema.optional(),
  etcd: etcdSchema.optional(),
  jwt: jwtSchema.optional(),
  audit: auditSchema.optional(),
  metrics: metricsSchema.optional(),
  backup: backupSchema.optional(),
});

/**
 * Describes a validation issue as a phrase to follow the field name. A schema's own message takes precedence.
 */
function describeIssue(issue: z.core.$ZodRawIssue): string | undefined {
  // eslint-disable-next-line @typescript-eslint/switch-exhaustiveness-check -- other issues keep zod's message
  switch (issue.code) {
    case 'invalid_type': {
      const expected = withArticle(issue.expected);
      if (issue.input === undefined) return `is missing: it must be ${expected}`;
      return `must be ${expected}, not ${describeType(issue.input)}`;
    }
    case 'unrecognized_keys': {
      const unknown = issue.keys.map((key) => JSON.stringify(key)).join(', ');
      return `has no field ${unknown}; the fields are ${knownFieldsAt(issue.path ?? []).join(', ')}`;
    }
    case 'too_small':
      return issue.origin === 'array' ? `must have at least ${issue.minimum} entry` : `must be above ${issue.minimum}`;
    case 'too_big':
      return `must have at most ${issue.maximum} entries`;
    case 'invalid_value':
      return `must be ${issue.values.map((value) => JSON.stringify(value)).join(' or ')}`;
    default:
      return undefined;
  }
}

/** The valid fields of the object at `path`. */
function knownFieldsAt(path: readonly PropertyKey[]): string[] {
  const [part] = path;
  if (part === undefined) return Object.keys(clusterFileSchema.shape);
  if (part === 'members') return Object.keys(clusterFileSchema.shape.members.element.shape);
  if (part === 'tls') return Object.keys(tlsSchema.shape);
  if (part === 'etcd') return Object.keys(etcdSchema.shape);
  if (part === 'jwt') return Object.keys(jwtSchema.shape);
  if (part === 'audit') return Object.keys(auditSchema.shape);
  if (part === 'metrics') return Object.keys(metricsSchema.shape);
  if (part === 'backup') return Object.keys(backupSchema.shape);
  if (part === 'http') return Object.keys(httpSchema.shape);
  const settings = Object.entries(nodeSettings).find(([group]) => group === part)?.[1];
  return settings === undefined ? [] : Object.keys(settings);
}

function describeType(value: unknown): string {
  if (value === null) return 'null';
  return withArticle(Array.isArray(value) ? 'array' : typeof value);
}

function withArticle(noun: string): string {
  return `${/^[aeiou]/.test(noun) ? 'an' : 'a'} ${noun}`;
}

/**
 * Reads and validates a cluster file in UTF-8 or UTF-16, with any line endings. `memoryBudgetBytes` (from
 * `--memory-budget`) overrides the file's budget. Throws `CONFIG`, naming the file and the field or position.
 *
 * @example
 * ```ts
 * import { loadClusterFile } from 'kvorum/server';
 *
 * const cluster = loadClusterFile('cluster.json');
 * ```
 */
export function loadClusterFile(path: string, memoryBudgetBytes?: number): ClusterConfig {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    throw new KvorumError('CONFIG', `cannot read the cluster file ${path}: ${(cause as Error).message}`, {
      cause,
    });
  }
  let text: string;
  try {
    text = decodeFileText(bytes);
  } catch (cause) {
    throw new KvorumError('CONFIG', `the cluster file ${path} ${(cause as Error).message}`, { cause });
  }
  let json: unknown;
  try {
    json = parseJsonStrictly(text);
  } catch (cause) {
    throw new KvorumError('CONFIG', `the cluster file ${path} is not JSON: ${(cause as Error).message}`, {
      cause,
    });
  }
  const base = dirname(path);
  const parsed = { ...parseClusterConfig(json, path, memoryBudgetBytes), file: resolve(path) };
  const config = resolveJwksPath(base, resolveBackupPath(base, parsed));
  if (config.tls === undefined) return config;
  return { ...config, tls: { ...config.tls, folder: resolve(base, config.tls.folder) } };
}

function resolveJwksPath(base: string, config: ClusterConfig): ClusterConfig {
  const { jwt } = config;
  return jwt === undefined ? config : { ...config, jwt: { ...jwt, jwks: resolve(base, jwt.jwks) } };
}

function resolveBackupPath(base: string, config: ClusterConfig): ClusterConfig {
  const { backup } = config;
  if (backup?.directory === undefined) return config;
  return { ...config, backup: { ...backup, directory: resolve(base, backup.directory) } };
}

/**
 * Like `loadClusterFile`, for a parsed JSON value. `source` names it in errors.
 *
 * @example
 * ```ts
 * import { parseClusterConfig } from 'kvorum/server';
 *
 * const cluster = parseClusterConfig({ members: [{ id: 'n1', address: '127.0.0.1:7401' }] }, 'my config');
 * ```
 */
export function parseClusterConfig(json: unknown, source: string, memoryBudgetBytes?: number): ClusterConfig {
  const parsed = clusterFileSchema.safeParse(json, { error: describeIssue });
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    const field = issue === undefined || issue.path.length === 0 ? 'the file' : issue.path.join('.');
    throw new KvorumError('CONFIG', `${source}: ${field} ${issue?.message ?? 'is not a valid cluster file'}`);
  }
  const { members } = parsed.data;
  for (const name of ['id', 'address'] as const) {
    const seen = new Map<string, number>();
    members.forEach((member, position) => {
      const earlier = seen.get(member[name]);
      if (earlier !== undefined) {
        const message = `${source}: members.${position}.${name}: "${member[name]}" is already used by members.${earlier}`;
        throw new KvorumError('CONFIG', message);
      }
      seen.set(member[name], position);
    });
  }
  const advertiseProblem = findAdvertiseProblem(
    parsed.data.etcd,
    members.map(({ id }) => id),
  );
  if (advertiseProblem !== undefined) throw new KvorumError('CONFIG', `${source}: etcd.advertise ${advertiseProblem}`);
  let node: NodeConfig;
  try {
    node = resolveNodeConfig(parsed.data, memoryBudgetBytes);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    const flag = memoryBudgetBytes === undefined ? '' : ' with --memory-budget';
    throw new KvorumError('CONFIG', `${source}${flag}: ${error.message}`);
  }
  const given = (field: 'listen' | 'health'): ReadonlyMap<NodeId, string> =>
    new Map(members.flatMap((member) => (member[field] === undefined ? [] : [[member.id, member[field]]])));
  return {
    name: parsed.data.name,
    members: members.map(({ id, address: at }) => ({ nodeId: id, address: at })),
    listenOf: given('listen'),
    healthOf: given('health'),
    priorityOf: new Map(members.flatMap(({ id, priority }) => (priority === undefined ? [] : [[id, priority]]))),
    node,
    memoryClientsMax: resolveMemoryClientsMax(parsed.data, node),
    tls: resolveTlsConfig(parsed.data, source),
    http: parsed.data.http,
    etcd: parsed.data.etcd,
    jwt: parsed.data.jwt,
    audit: parsed.data.audit,
    metrics: parsed.data.metrics,
    backup: parsed.data.backup,
  };
}

/**
 * The cgroup's memory limit. It is read once, so that a reload does not report derived settings as changed
 * when only this limit has changed.
 */
const memoryLimitBytes = readCgroupMemoryLimit();

/** @internal A `limits.clientsMax` in the file is never lowered. */
export function resolveMemoryClientsMax(
  file: z.infer<typeof clusterFileSchema>,
  { memory, limits }: NodeConfig,
  limitBytes = memoryLimitBytes,
): number | undefined {
  const count = countFittingClients(memory.budgetBytes, limitBytes, file.tls !== undefined);
  return file.limits?.clientsMax === undefined && count < limits.clientsMax ? count : undefined;
}

/** @internal Resolves each setting from the file, from related settings, or from its default. Throws `CONFIG`. */
export function resolveNodeConfig(
  file: z.infer<typeof clusterFileSchema>,
  memoryBudgetBytes: number | undefined,
  limitBytes = memoryLimitBytes,
): NodeConfig {
  const { leaderLease, raft, wal, limits, store, history, snapshot, memory, scrub } = file;
  const walConfig = { ...defaultNodeConfig.wal, ...wal };
  const logBytesMax = Math.min(defaultNodeConfig.snapshot.logBytesMax, Math.floor(walConfig.quotaBytes / 2));
  const { budgetBytes, cacheBytesMax, groupBytesMax, entryCacheBytesMax } = splitMemoryBudget(
    {
      budgetBytes: memoryBudgetBytes ?? memory?.budgetBytes,
      cacheBytesMax: store?.cacheBytesMax,
      groupBytesMax: store?.groupBytesMax,
      entryCacheBytesMax: raft?.entryCacheBytesMax,
    },
    limitBytes,
  );
  const bufferedBytesMax = defaultBufferedBytesMax(budgetBytes, limitBytes);
  const connectionStreamsMax = defaultConnectionStreamsMax(limits?.streamsMax);
  const node: NodeConfig = {
    ...defaultNodeConfig,
    raft: { ...defaultNodeConfig.raft, ...raft, ...resolveRaftTimeouts(raft), entryCacheBytesMax },
    wal: walConfig,
    limits: { ...defaultNodeConfig.limits, bufferedBytesMax, connectionStreamsMax, ...limits },
    store: { ...defaultNodeConfig.store, ...store, cacheBytesMax, groupBytesMax },
    history: { ...defaultNodeConfig.history, ...history },
    // If compaction began only above the quota, the log would reject writes forever.
    snapshot: { ...defaultNodeConfig.snapshot, logBytesMax, ...snapshot },
    memory: { budgetBytes },
    scrub: { ...defaultNodeConfig.scrub, ...scrub },
    leaderLease: leaderLease ?? defaultNodeConfig.leaderLease,
    dropHistoryOnLowDisk: file.dropHistoryOnLowDisk ?? defaultNodeConfig.dropHistoryOnLowDisk,
  };
  validateNodeConfig(node);
  return node;
}

function resolveTlsConfig({ name, tls }: z.infer<typeof clusterFileSchema>, source: string): TlsConfig | undefined {
  if (tls === undefined) return undefined;
  if (name === undefined) {
    throw new KvorumError(
      'CONFIG',
      `${source}: name is missing: with tls the cluster needs a name for its certificates`,
    );
  }
  const { folder = defaultCertDirectory, clients = 'required', names = {}, ...files } = tls;
  const entries = Object.entries(names).map(([key, path]) => {
    if (!key.toUpperCase().startsWith(commonNamePrefix)) return [key.toLowerCase(), path] as const;
    if (path.startsWith('user/')) return [commonNamePrefix + key.slice(commonNamePrefix.length), path] as const;
    throw new KvorumError(
      'CONFIG',
      `${source}: tls.names.${key} must be user/<name>: a common name cannot identify a node`,
    );
  });
  return { cluster: name, folder, files, clients, names: new Map(entries) };
}
