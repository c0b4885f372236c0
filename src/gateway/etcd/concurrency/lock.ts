// etcd's Lock service.

import type { EtcdContext } from '../context.js';
import type { KvService } from '../kv/service.js';
import type { LeaseService } from '../lease/service.js';
import type { Handlers } from '../service.js';
import { acquire } from './queue.js';

const emptyValue = new Uint8Array(0);

export function lockService(context: EtcdContext, kv: KvService, leases: LeaseService): Handlers {
  return {
    'Lock.Lock': async ({ name, lease }, call) => {
      const { key, revision } = await acquire(context, leases, { name, lease, value: emptyValue }, call);
      return { header: context.buildHeader(revision), key };
    },
    'Lock.Unlock': async ({ key }, call) => {
      const { header } = await kv.deleteRange({ key, range_end: '', prev_kv: false }, call);
      return { header };
    },
  };
}
