import { command } from '../api.js';
import { Poller } from '../poller.js';
import TimeChart from './time_chart.js';

const POLL_MS = 5000;
const MINUTE_MS = 60000;
const HOUR_MS = 60 * MINUTE_MS;
const OVERLAP_MS = 15000; // The newest points can still change, so they are fetched again.

/** Polls RING HISTORY and charts it. */
export default {
  components: { TimeChart },
  data: () => ({ history: null, error: null, minutes: 60 }),
  computed: {
    /** The charted period, which is shorter than the chosen one if there is less history. */
    range({ history, minutes }) {
      const max = history.points.at(-1)?.time_ms ?? history.time_ms;
      const oldest = Math.min(history.points[0]?.time_ms ?? max, max - 2 * MINUTE_MS);
      return { min: Math.max(oldest, max - minutes * MINUTE_MS), max };
    },
    requests: (view) => [view.series('Requests', '--series-0', (point) => view.perSecond(point.requests))],
    errors: (view) => [view.series('Errors', '--critical', (point) => view.perSecond(point.errors))],
    latency: (view) => [
      view.series('p50', '--series-1', (point) => point.p50_us),
      view.series('p99', '--series-0', (point) => point.p99_us),
      view.series('p99.9', '--series-2', (point) => point.p999_us),
    ],
  },
  created() {
    this.poller = new Poller(this.load, POLL_MS);
    this.poller.start();
  },
  destroyed() {
    this.poller.stop();
  },
  methods: {
    async load() {
      const known = this.history?.points ?? [];
      const since = known.length ? known.at(-1).time_ms - OVERLAP_MS : 0;
      try {
        const reply = await command(['RING', 'HISTORY', 'SINCE', since]);
        const replacedFrom = reply.points[0]?.time_ms ?? reply.time_ms;
        const kept = known.filter((point) => point.time_ms < replacedFrom && point.time_ms >= reply.time_ms - HOUR_MS);
        this.history = Object.freeze({ ...reply, points: [...kept, ...reply.points] });
        this.error = null;
      } catch (error) {
        this.error = error;
        if (error.code === 'NOPERM') this.poller.stop();
      }
    },
    perSecond(count) {
      return (count * 1000) / this.history.step_ms;
    },
    series(label, color, valueOf) {
      const points = this.history.points.filter((point) => point.time_ms >= this.range.min);
      return { label, color, data: points.map((point) => ({ x: point.time_ms, y: valueOf(point) })) };
    },
  },
  template: `
    <div class="stack">
      <div class="spread mt-2">
        <h2>Client traffic</h2>
        <select v-model="minutes" class="form-select form-select-sm w-auto" aria-label="Period">
          <option :value="5">Last 5 minutes</option>
          <option :value="15">Last 15 minutes</option>
          <option :value="60">Last hour</option>
        </select>
      </div>
      <ui-error :error="error"/>
      <div v-if="history" class="row g-3">
        <div class="col-lg-6"><time-chart title="Requests per second" :series="requests" :range="range" :format="$fmt.compact"/></div>
        <div class="col-lg-6"><time-chart title="Errors per second" :series="errors" :range="range" :format="$fmt.compact"/></div>
        <div class="col-12"><time-chart title="Latency" :series="latency" :range="range" :format="$fmt.micros"/></div>
        <p v-if="history.missing.length" class="text-muted mb-0">
          The charts may lack the traffic of {{ $fmt.names(history.missing) }}, which did not answer.
        </p>
      </div>
    </div>`,
};
