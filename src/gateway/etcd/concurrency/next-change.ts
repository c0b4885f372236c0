// Waits for the next change to some keys, for the calls of etcd's Lock and Election services that wait for a
// lock or observe a leader.

import type { KeySpan, Revision } from '../../../kv/commands.js';
import { subRevisionMax } from '../../../wire/limits.js';
import type { WatchRequest } from '../../backend.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { EtcdCall } from '../service.js';

const creditBytes = 4_096;

/**
 * Resolves with the revision of the first change after `revision`, or with `undefined` if the caller must read
 * the latest state instead: the history is compacted, or this node may have been cut off. Rejects when the call
 * is cancelled.
 */
export function waitForNextChange(
  context: EtcdContext,
  call: EtcdCall,
  watched: { readonly ranges: readonly KeySpan[]; readonly only: WatchRequest['only'] },
  revision: Revision,
): Promise<Revision | undefined> {
  const request = {
    ...watched,
    from: 'place',
    revision,
    sub: subRevisionMax,
    keysOnly: true,
    previous: false,
    resync: false,
  } as const;
  return new Promise((resolve, reject) => {
    if (call.isCancelled) return reject(etcdErrors.cancelled);
    const finish = (settle: () => void): void => {
      call.signal.removeEventListener('abort', cancel);
      watch.close();
      settle();
    };
    const cancel = (): void => finish(() => reject(etcdErrors.cancelled));
    const principal = { ...call.principal, connection: call.connection };
    const watch = context.backend.watch(request, principal, creditBytes, {
      onEvents: (events, bytes) => {
        for (const event of events) {
          if (event.kind === 'changes') return finish(() => resolve(event.revision));
          if (event.kind === 'mark' && event.state === 'stalled') return finish(() => resolve(undefined));
        }
        watch.returnCredit(bytes);
      },
      onEnd: (error) => {
        const failure = context.isDraining ? etcdErrors.stopped : error;
        finish(() => (error.code === 'COMPACTED' ? resolve(undefined) : reject(failure)));
      },
    });
    call.signal.addEventListener('abort', cancel);
  });
}
