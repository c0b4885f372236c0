// An OpenTelemetry context manager for the tests of tracing.

import { AsyncLocalStorage } from 'node:async_hooks';
import { ROOT_CONTEXT, type Context, type ContextManager } from '@opentelemetry/api';

/** What the Node SDK of OpenTelemetry installs. */
export function contextManager(): ContextManager {
  const storage = new AsyncLocalStorage<Context>();
  const manager: ContextManager = {
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (active, fn, self, ...args) => storage.run(active, () => fn.apply(self, args)),
    bind: (_active, target) => target,
    enable: () => manager,
    disable: () => (storage.disable(), manager),
  };
  return manager;
}
