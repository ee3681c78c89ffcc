import { duration } from '../format.js';

/** Shows the progress of the report's `transfers`, in total and for each receiving node. */
export default {
  props: { transfers: Object },
  methods: {
    timeLeft({ eta_s: seconds, percent, stalled }) {
      if (stalled) return 'stalled';
      if (percent === 100) return 'copied';
      return seconds === null ? 'time left not known yet' : `about ${duration(Math.max(1, seconds) * 1000)} left`;
    },
  },
  template: `
    <div v-if="transfers.active" class="stack">
      <div>
        <div class="spread mb-1">
          <h3 v-if="transfers.partitions_moving">Moving {{ $fmt.plural(transfers.partitions_moving, 'partition') }}</h3>
          <h3 v-else>Copying replicas</h3>
          <span v-if="transfers.nodes.length !== 1">{{ transfers.percent }}%, {{ timeLeft(transfers) }}</span>
        </div>
        <ui-meter v-if="transfers.nodes.length !== 1" :value="transfers.percent" label="All transfers"/>
      </div>
      <div class="stack transfer-list" tabindex="0" role="group" aria-label="Receiving nodes">
        <div v-for="each in transfers.nodes" :key="each.node">
          <div class="spread"><span>To <strong>{{ each.node }}</strong></span><span>{{ each.percent }}%, {{ timeLeft(each) }}</span></div>
          <ui-meter class="my-1" :value="each.percent" :label="'Transfers to ' + each.node" :tone="each.stalled ? 'warning' : 'info'"/>
          <div class="small text-muted">
            {{ $fmt.count(each.replicas_done) }} of {{ $fmt.plural(each.replicas_total, 'replica') }} ·
            {{ $fmt.bytes(each.bytes) }} received · {{ $fmt.bytes(each.bytes_per_s) }}/s
          </div>
        </div>
      </div>
    </div>
    <div v-else>No partitions are moving.</div>`,
};
