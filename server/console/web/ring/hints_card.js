import { cluster, receivesHints } from '../cluster.js';

const TRAIL_MIN_MS = 1000;

/** Shows whom hints wait for, and how their number has changed while the page was open. */
export default {
  props: { report: Object },
  computed: {
    targets({ report }) {
      return report.nodes.filter((node) => node.hints_waiting).map((node) => {
        const held = report.hints.filter(({ target }) => target === node.name);
        return {
          node,
          draining: receivesHints(report, node),
          holders: held.map(({ holder }) => holder),
          bytes: held.reduce((sum, { bytes }) => sum + bytes, 0),
          oldestMs: Math.max(0, ...held.map((each) => each.oldest_ms)),
        };
      });
    },
    peak: () => Math.max(0, ...cluster.hintTrail.map(({ hints }) => hints)),
    spanMs: ({ report }) => Math.max(TRAIL_MIN_MS, report.time_ms - cluster.hintTrail[0].timeMs),
    trail({ report, peak, spanMs }) {
      const points = cluster.hintTrail.map(({ timeMs, hints }) => [(timeMs - report.time_ms) / spanMs, -hints / peak]);
      const line = `M${points.join('L')}`;
      return { line, area: `${line}V0H${points[0][0]}Z` };
    },
  },
  template: `
    <ui-card title="Hints" subtitle="A hint is a write that is kept for a node until it can be reached.">
      <div class="stack">
        <div v-for="{ node, draining, holders, bytes, oldestMs } in targets" :key="node.id">
          <div class="spread">
            <h3>{{ $fmt.plural(node.hints_waiting, 'hint') }} for {{ node.name }}</h3>
            <ui-badge :tone="draining ? 'ok' : 'warning'">{{ draining ? 'Draining' : 'Waiting' }}</ui-badge>
          </div>
          <div class="text-muted">
            {{ $fmt.bytes(bytes) }} held by {{ $fmt.names(holders) }}. The oldest has waited {{ $fmt.duration(oldestMs) }}.
          </div>
        </div>
        <div v-if="!targets.length">No hints are waiting.</div>
        <div v-if="peak" class="hint-trail" :data-tone="targets.every(({ draining }) => draining) ? 'ok' : 'warning'">
          <svg viewBox="-1 -1 1 1" preserveAspectRatio="none" aria-hidden="true">
            <path class="area" :d="trail.area"/><path class="line" :d="trail.line"/>
          </svg>
          <div class="spread small text-muted">
            <span>{{ $fmt.duration(spanMs) }} ago</span><span>Peak {{ $fmt.count(peak) }}</span><span>Now</span>
          </div>
        </div>
      </div>
    </ui-card>`,
};
