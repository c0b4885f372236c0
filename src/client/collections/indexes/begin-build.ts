// Begins the build of indexes: it gives each a state key, and registers them. From then on, a write without one of the
// indexes makes its build fail. The build's scan finds the earlier writes.

import type { Kvorum } from '../../api.js';
import type { CallOptions } from '../../options.js';
import type { CompareOptions } from '../../transactions/types.js';
import { finishDrop } from './drop.js';
import type { DeclaredIndex } from './layout.js';
import type { IndexRegistry } from './registry.js';

export interface Build<Value> {
  readonly builtBefore: Set<DeclaredIndex<Value>>;
  /** For each index, compares that hold until it is dropped, or a record is written without it. */
  readonly comparesByIndex: Map<DeclaredIndex<Value>, CompareOptions[]>;
}

export async function beginBuild<Value>(
  client: Kvorum,
  registry: IndexRegistry,
  indexes: readonly DeclaredIndex<Value>[],
  options: CallOptions,
): Promise<Build<Value>> {
  for (const index of indexes) await finishDrop(client, index, options);
  const stateKeys = indexes.map(({ stateKey }) => stateKey);
  const { result, revision } = await client.transactWithRevision(async (scope) => {
    const [registration, stored] = await Promise.all([
      registry.readIn(scope),
      Promise.all(stateKeys.map((key) => scope.get(key))),
    ]);
    const { isInvalidated = false, stateKeys: listed = [] } = registration ?? {};
    const built = indexes.filter((index, at) => {
      const state = index.decodeState(stored[at]);
      if (state === undefined || (isInvalidated && state !== 'drop'))
        scope.put(index.stateKey, index.encodeState('building'));
      return index.isBuilt(state) && !isInvalidated;
    });
    // The invalidation ends here, so the indexes that this build does not cover must lose their state keys.
    const others = listed.filter((key) => !stateKeys.includes(key));
    if (isInvalidated) for (const key of others) scope.delete(key);
    if (registration !== undefined)
      registry.write(scope, registration, [...stateKeys, ...(isInvalidated ? [] : others)], true);
    return { built, stored, registration };
  }, options);
  const { built, stored, registration } = result;
  const isValid = registration && { key: registry.validKey, createRevision: registration.validRevision ?? revision };
  const comparesOf = (index: DeclaredIndex<Value>, at: number): CompareOptions[] => [
    {
      key: index.stateKey,
      createRevision: stored[at]?.createRevision ?? revision,
      value: { '!=': index.encodeState('drop') },
    },
    ...(isValid === undefined ? [] : [isValid]),
  ];
  return {
    builtBefore: new Set(built),
    comparesByIndex: new Map(indexes.map((index, at) => [index, comparesOf(index, at)])),
  };
}
