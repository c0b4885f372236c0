// Entry point `kvorum/server`: a node inside your own process.

export { loadClusterFile, parseClusterConfig, type ClusterConfig } from './config/cluster-file.js';
export type { ClusterOptions, NodeOptions } from './config/cluster-options.js';
export type { BackupConfig } from './config/backup.js';
export { defaultNodeConfig, type NodeConfig } from './config/node-config.js';
export { startServer } from '../gateway/start.js';
export type { RunningServer, ServerOptions } from './server.js';
export type { LogLevel } from './observability/logger.js';
export { KvorumError, errorCodes, type ErrorCode, type Outcome } from '../base/errors.js';
