// The current screen and its parameters. They are kept in the URL's fragment, so every view can be linked to.

import { signal } from '@preact/signals';
import { percentDecode, type ByteString } from '../text/bytes.js';
import { toQueryString, type Query } from '../text/curl.js';

export interface Route {
  readonly screen: string;
  readonly parameters: Readonly<Record<string, ByteString | undefined>>;
}

function currentRoute(): Route {
  const [, screen = 'cluster', query = ''] = /^#\/(\w+)\??(.*)$/.exec(location.hash) ?? [];
  const pairs = [...query.matchAll(/(\w+)=([^&]*)/g)].map(([, name = '', value = '']) => [name, percentDecode(value)]);
  return { screen, parameters: Object.fromEntries(pairs) as Route['parameters'] };
}

export const route = signal(currentRoute());

addEventListener('hashchange', () => (route.value = currentRoute()));

export function linkTo(screen: string, parameters?: Query): string {
  return `#/${screen}${toQueryString(parameters)}`;
}

/** Changes some parameters of the current screen. With `replace`, the browser's history gets no new entry. */
export function setParameters(changes: Query, how: 'push' | 'replace' = 'push'): void {
  const { screen, parameters } = route.peek();
  history[`${how}State`](null, '', linkTo(screen, { ...parameters, ...changes }));
  route.value = currentRoute();
}

export function clearParameters(): void {
  history.replaceState(null, '', linkTo(route.peek().screen));
  route.value = currentRoute();
}
