// Grants a lease as the etcd API does, on a test cluster, which has no gateway.

import { vi } from 'vitest';
import { ClientEngine } from '../src/client/engine/engine.js';
import type { Kvorum } from '../src/client/index.js';

export async function grantEtcdLease(kv: Kvorum, ttlMs: number): Promise<number> {
  const marker = 1_234;
  const submit = ClientEngine.prototype.submitCancellable;
  using _spy = vi.spyOn(ClientEngine.prototype, 'submitCancellable').mockImplementation(function (
    this: ClientEngine,
    request,
    ...rest
  ) {
    if (request.kind !== 'write' || request.operation.kind !== 'grantLease' || request.operation.ttlMs !== marker)
      return submit.call(this, request, ...rest);
    return submit.call(this, { ...request, operation: { ...request.operation, ttlMs, shared: true } }, ...rest);
  });
  return await kv.grantLease({ ttlMs: marker });
}
