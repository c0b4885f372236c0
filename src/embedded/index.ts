// Entry point `kvorum/server`: a node inside your own process.

export { loadClusterFile, parseClusterConfig, type ClusterConfig } from '../server/config/cluster-file.js';
export type { ClusterOptions, NodeOptions } from '../server/config/cluster-options.js';
export type { BackupConfig } from '../server/config/backup.js';
export type { JwtConfig } from '../server/config/jwt.js';
export { defaultNodeConfig, type NodeConfig } from '../server/config/node-config.js';
export { startServer, type InitialAccessOptions } from './start.js';
export type { InitialAccess } from '../client/access/initial.js';
export type { RunningServer, ServerOptions } from '../server/server.js';
export type { LogLevel } from '../server/observability/logger.js';
export { KvorumError, errorCodes, type ErrorCode, type Outcome } from '../base/errors.js';
