// The colour theme. It follows the system until the user chooses one.

import { computed, effect, signal } from '@preact/signals';
import { stored } from '../data/session.js';

const system = matchMedia('(prefers-color-scheme: dark)');
const isSystemDark = signal(system.matches);
system.addEventListener('change', () => (isSystemDark.value = system.matches));

const chosen = stored('localStorage', 'kvorum-theme');

export const theme = computed(() => chosen.value || (isSystemDark.value ? 'dark' : 'light'));

effect(() => void (document.documentElement.dataset['theme'] = theme.value));

export function toggleTheme(): void {
  chosen.value = theme.value === 'dark' ? 'light' : 'dark';
}
