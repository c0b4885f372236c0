// gRPC's standard health service. The node is SERVING exactly while `/readyz` succeeds.

import type { EtcdContext } from './context.js';
import { EtcdError, grpcCodes } from './errors.js';
import type { Handlers } from './service.js';

const unknownServiceError = new EtcdError(grpcCodes.NOT_FOUND, 'unknown service');
const pollMs = 1_000;

/** As in etcd, only the empty service name, which stands for the whole server, is known. */
export function healthService(context: EtcdContext): Handlers {
  const servingStatus = async () =>
    (await context.backend.findUnreadyReason()) === undefined ? 'SERVING' : 'NOT_SERVING';
  return {
    'Health.Check': async ({ service }) => {
      if (service !== '') throw unknownServiceError;
      return { status: await servingStatus() };
    },
    'Health.Watch': async ({ service }, call, out) => {
      for (let sent: string | undefined; !call.isCancelled; await context.sleep(pollMs)) {
        const status = service === '' ? await servingStatus() : 'SERVICE_UNKNOWN';
        if (status === sent) continue;
        out.send({ status });
        sent = status;
        await out.waitForDrain();
      }
    },
  };
}
