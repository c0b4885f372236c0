// Implements `log()`, the entry point of durable event logs. It validates the arguments of each method and
// delegates to the module that implements it.

import type { Kvorum } from '../../client/index.js';
import { checkArgumentCount, checkTimeout, keepFences, rejectExtraArguments } from '../../client/internal.js';
import {
  checkFunction,
  checkKeepMs,
  checkOptions,
  checkPrefix,
  checkClient,
  takingAtMost,
} from '../common/arguments.js';
import type { HandlerContext } from '../common/context.js';
import { forgetFollower } from './cursors.js';
import { finish, finishInScope } from './finish.js';
import { LogFollower } from './follower.js';
import { EventFormats } from './formats.js';
import { LogKeys, type LogSettings } from './layout.js';
import { checkFollowerName, createFollowerSettings, followerBounds } from './plan.js';
import { checkRetentionMs, readRetention, writeRetention } from './retention-setting.js';
import { startTrimming } from './retention.js';
import { LogStore } from './store.js';
import { eraseStream, readStream } from './streams.js';
import { createEventTasksApi, LogSubscription } from './subscription.js';
import type { EventSchemas, EventTasks, Follower, FollowOptions, Log, LogOptions, Recorded } from './types.js';
import { append, appendInScope, publish, publishInScope } from './writes.js';

const handlerTimeoutMsDefault = 60_000;

/**
 * Opens the event log below `prefix`, with a schema for each event type. Sends no request. Throws
 * INVALID_ARGUMENT for an invalid prefix, schema or option.
 *
 * @example
 * ```ts
 * import { log } from 'kvorum/kit';
 * import { z } from 'zod';
 *
 * const orders = log(kv, 'orders/', { Placed: z.object({ sku: z.string() }) });
 * await using sold = orders.follow('sold', { Placed: ({ data }, { tx }) => tx.increment(`sold/${data.sku}`) });
 * const { position } = await orders.append('order-7', [{ type: 'Placed', data: { sku: 'tea' } }], { expected: 0 });
 * await sold.reached(position);
 * ```
 */
export function log<Schemas extends EventSchemas>(
  kv: Kvorum,
  prefix: string,
  schemas: Schemas,
  options: LogOptions = {},
): Log<Schemas> {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('log', 4, arguments, true);
  checkClient(kv, 'log');
  const keys = new LogKeys(checkPrefix(prefix));
  const { codec, keepMs } = checkOptions(options, 'log', ['codec', 'keepMs']);
  const formats = new EventFormats(prefix, schemas, codec);
  return createLog(new LogStore(kv, keys, formats, keepMs === undefined ? undefined : checkKeepMs(keepMs)));
}

/** Binds the methods of a log to validated settings. */
export function createLog<Schemas extends EventSchemas>(store: LogStore): Log<Schemas> {
  const { kv, keys } = store;
  const methods: Log<Schemas> = {
    prefix: keys.prefix,
    publish: (event) => keepFences(kv, () => publish(store, event)),
    append: (stream, events, given) => keepFences(kv, () => append(store, stream, events, given)),
    read: (stream, given = {}) => readStream(store, stream, given) as AsyncIterable<Recorded<Schemas>>,
    erase: (stream) => keepFences(kv, () => eraseStream(store, stream)),
    finish: (stream, given) => keepFences(kv, () => finish(store, stream, given)),
    retention: async () => (await readRetention(kv, keys)) ?? store.keepMs ?? Infinity,
    setRetention: (retentionMs) => keepFences(kv, () => setRetention(store, retentionMs)),
    forget: async (name) => keepFences(kv, () => forgetFollower(kv, keys.cursorKey(checkFollowerName(name)))),
    in: (tx) => ({
      publish(...given) {
        checkArgumentCount('publish', 1, given, true);
        return publishInScope(store, tx, given[0]);
      },
      append: takingAtMost('append', 3, (stream, events, given) => appendInScope(store, tx, stream, events, given)),
      finish: takingAtMost('finish', 2, (stream, given) => finishInScope(store, tx, stream, given)),
    }),
    follow: (name, handlers, given = {}) => startFollower(store, name, handlers, given),
    on: (name, handlers, given = {}) => new LogSubscription(store, name, handlers, given),
    tasks: <Result>(name: string) => createEventTasksApi(store, name) as EventTasks<Result>,
  };
  rejectExtraArguments<Log<Schemas>>(
    methods,
    { publish: 1, append: 3, erase: 1, finish: 2, retention: 0, setRetention: 1, forget: 1 },
    { read: 2, in: 1, follow: 3, on: 3, tasks: 1 },
  );
  return methods;
}

async function setRetention(store: LogStore, retentionMs: number): Promise<void> {
  checkRetentionMs(retentionMs);
  let about: LogSettings | undefined;
  while (about === undefined) {
    await store.createSettingsIfMissing();
    about = await writeRetention(store.kv, store.keys, retentionMs);
  }
  store.acceptSettings(about);
  startTrimming(store);
}

function startFollower(store: LogStore, name: string, given: unknown, options: FollowOptions): Follower {
  const { kv, keys, formats } = store;
  const contextIdPrefix = keys.followerPrefix(checkFollowerName(name));
  const handlers = formats.checkHandlers<HandlerContext>(given);
  const { flush, timeoutMs, ...rest } = checkOptions(
    options,
    'follow',
    ['from', 'batch', 'flush', 'timeoutMs', 'ttlMs'],
    followerBounds,
  );
  const plan = createFollowerSettings(store, 'follow', name, handlers, rest, {
    kv,
    contextIdPrefix,
    timeoutMs: checkTimeout(timeoutMs, handlerTimeoutMsDefault),
    flush: flush === undefined ? undefined : checkFunction(flush, 'flush'),
    handle: (record, position, context) =>
      handlers.get(record.header.type)?.(formats.decodeEvent(record, position), context),
  });
  return new LogFollower(plan);
}
