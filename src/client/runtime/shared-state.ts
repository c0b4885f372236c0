// State that all copies of the package in a process share. A hot reload evaluates the package again, while the
// application keeps its client, its task queues or their workers from the first copy.

/** Returns the same map in every copy. A release that changes the form of the values must change the name. */
export function sharedWeakMap<Key extends object, Value>(name: string): WeakMap<Key, Value> {
  const registry = globalThis as unknown as Record<symbol, WeakMap<Key, Value> | undefined>;
  return (registry[Symbol.for(`kvorum.${name}`)] ??= new WeakMap());
}
