// Assembles the services of the etcd API over one backend.

import type { Backend } from '../backend.js';
import { authenticate } from './auth/caller.js';
import { authService } from './auth/service.js';
import { clusterService } from './cluster.js';
import { electionService } from './concurrency/election.js';
import { lockService } from './concurrency/lock.js';
import { EtcdContext, type EtcdSettings } from './context.js';
import { EtcdDispatcher, type EtcdDispatcherOptions } from './dispatcher.js';
import { healthService } from './health.js';
import { KvService } from './kv/service.js';
import { LeaseService } from './lease/service.js';
import { maintenanceService } from './maintenance.js';
import type { Handlers } from './service.js';
import { watchService } from './watch/stream.js';

export function createEtcdServer(
  backend: Backend,
  settings: EtcdSettings,
  onInternalError: EtcdDispatcherOptions['onInternalError'],
): EtcdDispatcher {
  const context = new EtcdContext(backend, settings);
  const kv = new KvService(context);
  const leases = new LeaseService(context);
  const handlers: Handlers = {
    ...kv.handlers,
    ...watchService(context),
    ...leases.handlers,
    ...clusterService(context),
    ...maintenanceService(context),
    ...lockService(context, kv, leases),
    ...electionService(context, leases),
    ...authService(context),
    ...healthService(context),
  };
  return new EtcdDispatcher({
    context,
    handlers,
    authenticate: (name, call) => authenticate(context, name, call),
    onInternalError,
  });
}
