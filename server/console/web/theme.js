// The theme follows the operating system until the user chooses the other one.
import Vue from './vendor/vue.js';

const STORAGE_KEY = 'kindred-theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const systemTheme = () => (prefersDark.matches ? 'dark' : 'light');

/** The reactive `name` is "light" or "dark". */
export const theme = Vue.observable({ name: null });

function apply() {
  theme.name = localStorage.getItem(STORAGE_KEY) ?? systemTheme();
  document.documentElement.dataset.bsTheme = theme.name;
}

export function toggleTheme() {
  const next = theme.name === 'dark' ? 'light' : 'dark';
  if (next === systemTheme()) localStorage.removeItem(STORAGE_KEY);
  else localStorage.setItem(STORAGE_KEY, next);
  apply();
}

/** Returns the value of a colour variable in theme.css, for drawing on a canvas. */
export function themeColor(variable) {
  return getComputedStyle(document.documentElement).getPropertyValue(variable).trim();
}

prefersDark.addEventListener('change', apply);
apply();
