// The entry point of the web console: finds out how the page was served, then renders it.

import { render } from 'preact';
import { App } from './app.js';
import { asApiError, fetchJson } from './data/api.js';
import { startPolling } from './data/cluster.js';
import { config, consoleSession, type PageConfig } from './data/session.js';
import { jsonCall } from './text/curl.js';
import { Empty } from './ui/parts.js';

const secretInUrl = (): string | undefined => /^#secret=([\w-]+)$/.exec(location.hash)?.[1];

async function start(): Promise<void> {
  const secret = secretInUrl();
  if (secret !== undefined) history.replaceState(null, '', location.pathname);
  config.value = await fetchJson<PageConfig>({ path: '/console/config.json' });
  if (config.value.needsSession && secret !== undefined) {
    const call = jsonCall('POST', '/console/session', { secret });
    consoleSession.value = (await fetchJson<{ session: string }>(call)).session;
  }
  if (config.value.needsSession && consoleSession.value === '')
    throw new Error('this tab has no console session; open the newest link in the terminal');
  startPolling();
  render(<App />, document.body);
}

// A link that is pasted into an open tab changes only the fragment.
addEventListener('hashchange', () => secretInUrl() !== undefined && location.reload());

start().catch((error: unknown) =>
  render(<Empty title="The console cannot start">{asApiError(error).message}</Empty>, document.body),
);
