// The listeners for a client's events. They run in their own event-loop tick, never inside a socket handler,
// so a listener may call or close the client. A listener's exception affects neither the engine nor other
// listeners.

import { KvorumError } from '../../base/errors.js';
import type { ClientEvent, ClientEvents } from '../engine/env.js';
import { platform } from '../links/platform.js';
import { withoutFences } from '../calls/fences.js';

type EventName = keyof ClientEvents;
type Listener = (event: never) => unknown;

/** The most listeners of one event. More than this indicates a listener leak. */
export const listenersMax = 100;

export class Listeners {
  readonly #listenersByEvent = {
    connected: new Set<Listener>(),
    disconnected: new Set<Listener>(),
    leader: new Set<Listener>(),
  } satisfies Record<EventName, Set<Listener>>;

  /** Throws INVALID_ARGUMENT for an unknown event or a non-function, and OVERLOADED above the limit. */
  add(name: EventName, listener: Listener): void {
    const listeners = this.#listenersFor(name, listener);
    if (listeners.size >= listenersMax && !listeners.has(listener)) {
      const message = `${name} has ${listenersMax} listeners already, which is the limit; remove some with off`;
      throw new KvorumError('OVERLOADED', message, { details: { listenersMax } });
    }
    listeners.add(listener);
  }

  remove(name: EventName, listener: Listener): void {
    this.#listenersFor(name, listener).delete(listener);
  }

  emit({ name, event }: ClientEvent): void {
    for (const listener of [...this.#listenersByEvent[name]]) {
      try {
        const result = withoutFences(() => listener(event as never));
        if (result instanceof Promise) result.catch((error: unknown) => warnListenerFailed(name, error));
      } catch (error) {
        warnListenerFailed(name, error);
      }
    }
  }

  #listenersFor(name: EventName, listener: Listener): Set<Listener> {
    if (typeof name !== 'string' || !Object.hasOwn(this.#listenersByEvent, name)) {
      const names = Object.keys(this.#listenersByEvent).join(', ');
      const given = typeof name === 'string' ? JSON.stringify((name as string).slice(0, 80)) : typeof name;
      throw new KvorumError('INVALID_ARGUMENT', `${given} is not an event of a client; the events are ${names}`);
    }
    if (typeof listener === 'function') return this.#listenersByEvent[name];
    throw new KvorumError('INVALID_ARGUMENT', `the listener must be a function, not ${typeof listener}`);
  }
}

function warnListenerFailed(name: EventName, error: unknown): void {
  let reason: string;
  try {
    reason = error instanceof Error ? (error.stack ?? error.message) : String(error);
  } catch {
    reason = 'something that cannot be printed';
  }
  platform.warn(`a listener for ${name} failed: ${reason}`);
}
