// The entry point of the web console: finds out how the page was served, then renders it.

import { render } from 'preact';
import { App } from './app.js';
import { asApiError, fetchJson } from './data/api.js';
import { startClusterPolling } from './data/cluster.js';
import { config, consoleSession, type PageConfig } from './data/session.js';
import { buildJsonCall } from './text/curl.js';
import { EmptyState } from './ui/parts.js';

const readSecretFromUrl = (): string | undefined => /^#secret=([\w-]+)$/.exec(location.hash)?.[1];

async function start(): Promise<void> {
  const secret = readSecretFromUrl();
  if (secret !== undefined) history.replaceState(null, '', location.pathname);
  config.value = await fetchJson<PageConfig>({ path: '/console/config.json' });
  if (config.value.needsSession && secret !== undefined) {
    const call = buildJsonCall('POST', '/console/session', { secret });
    consoleSession.value = (await fetchJson<{ session: string }>(call)).session;
  }
  if (config.value.needsSession && consoleSession.value === '')
    throw new Error('this tab has no console session; open the newest link in the terminal');
  startClusterPolling();
  render(<App />, document.body);
}

// A link that is pasted into an open tab changes only the fragment.
addEventListener('hashchange', () => readSecretFromUrl() !== undefined && location.reload());

start().catch((error: unknown) =>
  render(<EmptyState title="The console cannot start">{asApiError(error).message}</EmptyState>, document.body),
);
