// Polls RING REPORT for all views, and notices when the serving node stops answering.
import Vue from './vendor/vue.js';
import { command, session } from './api.js';
import { Poller } from './poller.js';

const POLL_MS = 1000;
const SILENCE_MS = 3000;
const TIMEOUT_MS = 10000;
const HINT_TRAIL_MS = 120000;

const initialState = () => ({
  report: null, // The latest report. It is kept while the node does not answer.
  error: null, // Why the latest request failed.
  silent: false, // Whether the serving node has stopped answering.
  hintTrail: [], // The recent numbers of hints in the cluster, as {timeMs, hints}.
});

export const cluster = Vue.observable(initialState());

/** Returns whether the user may not run RING REPORT. */
export const isDenied = () => cluster.error?.code === 'NOPERM';

/** Returns whether a node of the report is out of contact. */
export const isDown = (node) => node.state === 'down' || node.state === 'unresponsive';

const DELIVERY_PROBLEMS = ['links-broken', 'disk-full', 'disk-failed', 'hints-stuck', 'node-starting'];

/** Returns whether nothing is known to keep a node from receiving its hints. */
export function receivesHints(report, node) {
  return !isDown(node) && !report.problems.some(({ code, nodes }) => DELIVERY_PROBLEMS.includes(code) && nodes.includes(node.name));
}

/** Returns the number of hints that wait in the whole cluster. */
export const totalHints = (report) => report.nodes.reduce((sum, node) => sum + node.hints_waiting, 0);

async function fetchReport() {
  // Freezing saves Vue from making every field reactive.
  const report = Object.freeze(await command(['RING', 'REPORT'], { timeoutMs: TIMEOUT_MS }));
  const recent = cluster.hintTrail.filter(({ timeMs }) => timeMs > report.time_ms - HINT_TRAIL_MS);
  return { report, error: null, hintTrail: [...recent, { timeMs: report.time_ms, hints: totalHints(report) }] };
}

/** Returns the fields of `cluster` that have changed. */
async function fetchState() {
  try {
    if (!isDenied()) return { ...await fetchReport(), silent: false };
    await session(); // Repeating the denied command would flood the ACL log.
    return { silent: false };
  } catch (error) {
    if (error.code === 'NOPERM') return { ...initialState(), error };
    return { error, silent: error.status === 0 };
  }
}

let poller = null;

async function poll() {
  const owner = poller;
  const update = (state) => owner === poller && Object.assign(cluster, state);
  const watchdog = setTimeout(() => update({ silent: true }), SILENCE_MS);
  update(await fetchState());
  clearTimeout(watchdog);
}

/** Stops polling and forgets what the user saw, including replies that are still to arrive. */
export function forgetCluster() {
  poller?.stop();
  poller = null;
  Object.assign(cluster, initialState());
}

/** Starts polling as the current user. */
export function watchCluster() {
  forgetCluster();
  poller = new Poller(poll, POLL_MS);
  poller.start();
}
