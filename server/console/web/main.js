// Starts the console. docs/design/tools.md describes how the page is organised.
import Vue from './vendor/vue.js';
import * as components from './components.js';
import * as format from './format.js';
import App from './shell/app.js';

Vue.prototype.$fmt = format;
for (const [name, component] of Object.entries(components)) Vue.component(name, component);
new Vue(App).$mount('#app');
