// The entry point for service registration and discovery. It validates arguments and delegates.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { checkArgumentCount, invalidArgumentError, checkTtl, rejectExtraArguments } from '../../client/internal.js';
import { checkFunction, checkName, checkOptions, checkPrefix, checkClient } from '../common/arguments.js';
import { toErrorRecord } from '../common/errors.js';
import { randomId } from '../common/ids.js';
import { ServiceDiscovery } from './discovery.js';
import { InstanceRegistration } from './registration.js';
import type { InstanceDescription, Service } from './types.js';

const ttlMsDefault = 10_000;
const metaBytesMax = 65_536;

/**
 * Opens the service whose instances are registered below `prefix`. Sends no request.
 *
 * @example
 * ```ts
 * import { service } from 'kvorum/kit';
 *
 * const api = service(kv, 'services/api/');
 * await using registration = await api.register({ address: '10.0.0.5:8080' });
 * await using instances = await api.discover();
 * console.log(instances.pick()?.address);
 * ```
 */
export function service<Meta = unknown>(kv: Kvorum, prefix: string): Service<Meta> {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('service', 2, arguments, true);
  checkClient(kv, 'service');
  checkPrefix(prefix);
  const methods: Service<Meta> = {
    prefix,
    async register(instance, options = {}) {
      const given = checkOptions(options, 'register', ['healthy', 'ttlMs', 'timeoutMs', 'signal'], {
        healthy: 'list the instance without a check',
      });
      const { healthy, ttlMs = ttlMsDefault, ...call } = given;
      if (healthy !== undefined) checkFunction(healthy, 'healthy');
      const value = encodeInstance(instance, checkTtl(ttlMs));
      const id = randomId(kv.clock);
      const registration = new InstanceRegistration(kv, { id, key: prefix + id, value, ttlMs, healthCheck: healthy });
      await registration.start(call);
      return registration;
    },
    async discover(options = {}) {
      const range = kv.range({ prefix, ...checkOptions(options, 'discover', ['timeoutMs', 'signal']) });
      const entries = await range.all();
      return new ServiceDiscovery(kv, prefix, entries, range.revision ?? 0);
    },
  };
  rejectExtraArguments(methods, { register: 2, discover: 1 });
  return methods;
}

function encodeInstance(instance: InstanceDescription, ttlMs: number): string {
  const { address, meta } = checkOptions(instance, 'an instance', ['address', 'meta']);
  checkName(address, 'address');
  let bytes: number;
  try {
    bytes = meta === undefined ? 0 : Buffer.byteLength(JSON.stringify(meta));
  } catch (cause) {
    throw invalidArgumentError(`meta must be a JSON value: ${toErrorRecord(cause).message}`, cause);
  }
  if (bytes <= metaBytesMax) return JSON.stringify({ address, meta, ttlMs });
  throw new KvorumError('TOO_LARGE', `meta has ${bytes} bytes as JSON, but the limit is ${metaBytesMax}`, {
    details: { bytes, bytesMax: metaBytesMax },
  });
}
