// The frame around the screens: navigation, the read-only switch, banners and keyboard shortcuts.

import type { VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import { AccessScreen } from './access/screen.js';
import { ClusterScreen, HealthBadge } from './cluster/screen.js';
import { status } from './data/cluster.js';
import { identityNumber } from './data/identity.js';
import { linkTo, route } from './data/route.js';
import {
  apiBase,
  config,
  isReadOnly,
  isSignInOpen,
  pageBaseUrl,
  authRejection,
  currentUser,
  token,
} from './data/session.js';
import { HistoryScreen } from './keys/prefix-history.js';
import { KeysScreen } from './keys/screen.js';
import { KitScreen } from './kit/screen.js';
import { LocksScreen } from './locks.js';
import { ActionOverlay } from './ui/action.js';
import { EmptyState, Notice } from './ui/parts.js';
import { SignIn, signOut, SignOutFailure } from './ui/sign-in.js';
import { theme, toggleTheme } from './ui/theme.js';
import { UsageScreen } from './usage.js';

/** Each icon is an SVG path on a grid of 20. */
const screens = [
  {
    name: 'cluster',
    title: 'Cluster',
    View: ClusterScreen,
    icon: 'M8 2h4v4H8zM2 13h4v4H2zM14 13h4v4h-4zM9 6l-4 7M11 6l4 7M6 15h8',
  },
  { name: 'keys', title: 'Keys', View: KeysScreen, icon: 'M3 4h14M6 4v12h3M6 10h3M12 10h5M12 16h5' },
  {
    name: 'history',
    title: 'History',
    View: HistoryScreen,
    icon: 'M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14M10 6v4l3 2',
  },
  { name: 'locks', title: 'Locks and leases', View: LocksScreen, icon: 'M4 9h12v8H4zM7 9V6a3 3 0 0 1 6 0v3' },
  { name: 'kit', title: 'Kit', View: KitScreen, icon: 'M10 2l7 4v8l-7 4-7-4V6zM3 6l7 4 7-4M10 10v8' },
  {
    name: 'access',
    title: 'Access',
    View: AccessScreen,
    icon: 'M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17a6 5 0 0 1 12 0',
  },
  { name: 'usage', title: 'Usage', View: UsageScreen, icon: 'M3 17h14M5 17V4M10 17V9M15 17v-4' },
] as const;

function onShortcut(event: KeyboardEvent): void {
  const isTyping = (event.target as Element).closest('input, textarea, select, dialog') !== null;
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const screen = screens[Number(event.key) - 1];
  if (screen !== undefined) location.hash = linkTo(screen.name);
  if (event.key !== '/') return;
  event.preventDefault();
  document.querySelector<HTMLElement>('input[type=search]')?.focus();
}

export function App(): VNode {
  const screen = screens.find(({ name }) => name === route.value.screen) ?? screens[0];
  useEffect(() => addEventListener('keydown', onShortcut), []);
  useEffect(() => void (document.title = `${screen.title} · kvorum`), [screen]);
  return (
    <div class="app">
      <aside>
        <a class="brand" href={linkTo('cluster')}>
          <img src="icon.svg" alt="" width={26} height={26} />
          kvorum
        </a>
        <nav aria-label="Screens">
          {screens.map(({ name, title, icon }, at) => (
            <a
              href={linkTo(name)}
              title={`Shortcut: press ${at + 1}`}
              aria-keyshortcuts={String(at + 1)}
              aria-current={name === screen.name ? 'page' : undefined}
            >
              <svg viewBox="0 0 20 20" aria-hidden="true">
                <path d={icon} />
              </svg>
              {title}
            </a>
          ))}
        </nav>
        <Settings />
      </aside>
      <main>
        <Banners />
        {authRejection.value !== undefined ? (
          <EmptyState title="Not signed in">Sign in to see this cluster.</EmptyState>
        ) : (
          <screen.View key={identityNumber.value} />
        )}
      </main>
      <ActionOverlay />
      {isSignInOpen.value && <SignIn />}
    </div>
  );
}

function Settings(): VNode {
  const { isEnabled = false, user } = currentUser.value ?? {};
  return (
    <div class="settings">
      {apiBase.value !== pageBaseUrl && (
        <small class="muted" role="status">
          {config.value.nodeId} served this page, and is down or cut off. Requests go to another node.
        </small>
      )}
      <HealthBadge />
      <label class="switch">
        <input type="checkbox" checked={!isReadOnly.value} onChange={() => (isReadOnly.value = !isReadOnly.value)} />
        Allow changes
      </label>
      <button class="quiet" onClick={toggleTheme}>
        {theme.value === 'dark' ? 'Light theme' : 'Dark theme'}
      </button>
      {token.value !== '' ? (
        <button class="quiet" onClick={() => void signOut()}>
          Sign out {user}
        </button>
      ) : (
        isEnabled && (
          <button class="quiet" onClick={() => (isSignInOpen.value = true)}>
            {user === 'anonymous' ? 'Sign in' : `Switch user (${user})`}
          </button>
        )
      )}
    </div>
  );
}

function Banners(): VNode {
  const { error } = status.value;
  const { isEnabled = true, user } = currentUser.value ?? {};
  return (
    <>
      {authRejection.value !== undefined ? (
        <Notice tone="warn">
          {authRejection.value} <button onClick={() => (isSignInOpen.value = true)}>Sign in…</button>
        </Notice>
      ) : (
        error && (
          <Notice tone="bad">
            {error.isTransient
              ? `Connection lost: ${error.message}. The page shows its last data, keeps your edits and retries.`
              : `Cannot read the cluster's status: ${error.message}.`}
          </Notice>
        )
      )}
      <SignOutFailure />
      {!isEnabled && (
        <p class="banner">
          Access control is off: anyone who can {user === 'anonymous' ? 'reach' : 'connect to'} this cluster has full
          access.
        </p>
      )}
    </>
  );
}
