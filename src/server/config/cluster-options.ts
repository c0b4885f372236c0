// Defines the cluster configuration that a program can pass to `startServer` instead of a cluster file, and
// fills in its defaults.

import type { ClusterConfig } from './cluster-file.js';
import {
  defaultConnectionStreamsMax,
  defaultNodeConfig,
  nodeSettings,
  type NodeConfig,
  type SettingGroup,
} from './node-config.js';
import { resolveChangedRaftTimeouts } from './raft-timeouts.js';

/** The settings of a node. A group or a setting that is left out has its default. */
export type NodeOptions = { readonly [Name in keyof NodeConfig]?: Partial<NodeConfig[Name]> };

/** A `ClusterConfig` of which only `members` is required. */
export interface ClusterOptions extends Omit<ClusterConfig, 'listenOf' | 'node'> {
  /** The host:port that a member binds, by node id. Default: its address. */
  readonly listenOf?: ClusterConfig['listenOf'];
  /** Default: `defaultNodeConfig`. */
  readonly node?: NodeOptions;
}

/** Fills in defaults for the omitted settings. A complete, valid configuration keeps all its values. */
export function withClusterDefaults({ listenOf = new Map(), node = {}, ...rest }: ClusterOptions): ClusterConfig {
  const groups = (Object.keys(nodeSettings) as SettingGroup[]).map(
    (group) => [group, { ...defaultNodeConfig[group], ...node[group] }] as const,
  );
  // The simulator's own fields have no default and are not validated, so a program cannot set them.
  const given = Object.entries(node).filter(([name]) => Object.hasOwn(defaultNodeConfig, name));
  const merged = { ...defaultNodeConfig, ...Object.fromEntries([...given, ...groups]) } as NodeConfig;
  const raft = { ...merged.raft, ...resolveChangedRaftTimeouts(node.raft) };
  const connectionStreamsMax =
    node.limits?.connectionStreamsMax ?? defaultConnectionStreamsMax(node.limits?.streamsMax);
  return { ...rest, listenOf, node: { ...merged, raft, limits: { ...merged.limits, connectionStreamsMax } } };
}
