// The colour theme. It follows the system until the user chooses one.

import { computed, effect, signal } from '@preact/signals';
import { persistentSignal } from '../data/session.js';

const darkSchemeQuery = matchMedia('(prefers-color-scheme: dark)');
const isSystemDark = signal(darkSchemeQuery.matches);
darkSchemeQuery.addEventListener('change', () => (isSystemDark.value = darkSchemeQuery.matches));

const chosenTheme = persistentSignal('localStorage', 'kvorum-theme');

export const theme = computed(() => chosenTheme.value || (isSystemDark.value ? 'dark' : 'light'));

effect(() => void (document.documentElement.dataset['theme'] = theme.value));

export function toggleTheme(): void {
  chosenTheme.value = theme.value === 'dark' ? 'light' : 'dark';
}
