// Keeps the current view in the URL's fragment, as in "#keys?key=cart:7", so that every view can be
// bookmarked. Parameters may contain arbitrary bytes.
import Vue from './vendor/vue.js';
import { fromBytes, toBytes } from './api.js';

function encode(value) {
  return Array.from(toBytes(String(value)), (byte) => {
    const char = String.fromCharCode(byte);
    return /[\w.:*-]/.test(char) ? char : `%${byte.toString(16).padStart(2, '0')}`;
  }).join('');
}

function decode(text) {
  const bytes = text.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
  return fromBytes(Uint8Array.from(bytes, (char) => char.charCodeAt(0)));
}

function currentRoute() {
  const [, view, query] = location.hash.match(/^#?\/?([^?]*)\??(.*)$/);
  const pairs = [...query.matchAll(/(\w+)=([^&]*)/g)].map(([, name, value]) => [name, decode(value)]);
  return { view, params: Object.freeze(Object.fromEntries(pairs)) };
}

/** The reactive `{view, params}` of the URL. All parameters are strings. */
export const route = Vue.observable(currentRoute());
window.addEventListener('hashchange', () => Object.assign(route, currentRoute()));

/** Returns the URL of a view. Parameters that are null or undefined are left out. */
export function link(view, params = {}) {
  const pairs = Object.entries(params).filter(([, value]) => value != null);
  const query = pairs.map(([name, value]) => `${name}=${encode(value)}`).join('&');
  return `#${view}${query && '?'}${query}`;
}

/** Shows a view. With `replace`, the browser's history gets no new entry. */
export function navigate(view, params, { replace = false } = {}) {
  history[replace ? 'replaceState' : 'pushState'](null, '', link(view, params));
  Object.assign(route, currentRoute());
}
