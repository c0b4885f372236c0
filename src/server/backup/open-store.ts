// Opens a store the way a member does, for commands that do not run a node.

import { promisify } from 'node:util';
import { assertDefined } from '../../base/assert.js';
import type { DoneCallback } from '../../base/env.js';
import { currentFormatSupport } from '../../kv/format-level.js';
import type { ClosableStore, StoreManager } from '../../kv/store.js';
import { stagingStoreName } from '../../storage/data-dir/current.js';
import { defaultNodeConfig } from '../config/node-config.js';
import { loadStore, openStore, type OpenedStore } from '../lifecycle/storage.js';
import { copyOlderStore, mustRebuildStore } from '../lifecycle/store-rebuild.js';

/** Rejects with the errors of `openStore`. */
export async function openStandaloneStore(stores: StoreManager, name: string): Promise<OpenedStore> {
  const options = { stores, formatSupport: currentFormatSupport, config: defaultNodeConfig };
  const open = promisify<OpenedStore | undefined>((done) => openStore(options, name, done));
  return assertDefined(await open(), `the opened store ${name}`);
}

/**
 * Like `openStandaloneStore`, for a scratch directory. A store that an older release has opened is rebuilt first.
 */
export async function openScratchStore(stores: StoreManager, name: string): Promise<OpenedStore> {
  const options = { stores, formatSupport: currentFormatSupport, config: defaultNodeConfig };
  const open = promisify<ClosableStore | undefined>((done) => stores.open(name, done));
  const store = assertDefined(await open(), `the store ${name}`);
  if (mustRebuildStore(store)) {
    const rebuilt = stagingStoreName({ store: name });
    await promisify((done: DoneCallback) => copyOlderStore(options, store, name, rebuilt, done))();
    return await openStandaloneStore(stores, rebuilt);
  }
  const load = promisify<OpenedStore | undefined>((done) => loadStore(options, store, done));
  return assertDefined(await load(), `the opened store ${name}`);
}
