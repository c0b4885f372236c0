// etcd's Auth service.

import type { EtcdContext } from './context.js';
import { etcdErrors } from './errors.js';
import type { Handlers } from './service.js';

export function authService(context: EtcdContext): Handlers {
  return {
    'Auth.AuthStatus': () => ({ header: context.header(), enabled: false }),
    // A client that has credentials continues without a token on this error.
    'Auth.Authenticate': () => {
      throw etcdErrors.authNotEnabled;
    },
  };
}
