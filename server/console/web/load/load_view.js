// The Load view. Each card shows the reply to one command, so a user sees the cards that the ACL allows.
import { batch } from '../api.js';
import { Poller } from '../poller.js';
import { ColocationAdvice, HotKeys, HotPartitions, LargeKeys, SlowLog } from './cards.js';

const REFRESH_MS = 2000;

export default {
  components: { ColocationAdvice, HotKeys, HotPartitions, LargeKeys, SlowLog },
  data: () => ({ measure: 'requests', count: 10, live: true, replies: {}, error: null }),
  computed: {
    commands: ({ count, measure }) => ({
      hotKeys: ['RING', 'HOTKEYS', 'COUNT', count, 'BY', measure],
      hotPartitions: ['RING', 'HOTPARTITIONS', 'COUNT', count, 'BY', measure],
      largeKeys: ['RING', 'BIGKEYS', 'COUNT', count],
      slowLog: ['RING', 'SLOWLOG', 'COUNT', count],
      advice: ['KEYSPACE', 'ADVICE'],
    }),
  },
  watch: {
    commands() {
      this.live = true;
      this.poller.refresh();
    },
    live(live) {
      if (live) this.poller.start(); else this.poller.stop();
    },
  },
  created() {
    this.poller = new Poller(this.refresh, REFRESH_MS);
    this.poller.start();
  },
  destroyed() {
    this.poller.stop();
  },
  methods: {
    async refresh() {
      // Repeating a denied command would fill the ACL log.
      const names = Object.keys(this.commands).filter((name) => this.replies[name]?.code !== 'NOPERM');
      try {
        const replies = await batch(names.map((name) => this.commands[name]));
        if (this.live) names.forEach((name, index) => this.$set(this.replies, name, replies[index]));
        this.error = null;
      } catch (error) {
        this.error = error;
      }
    },
  },
  template: `
    <div class="stack">
      <div class="d-flex flex-wrap gap-2">
        <select v-model="measure" class="form-select w-auto" aria-label="Rank by">
          <option value="requests">By requests</option><option value="bytes">By bytes</option>
        </select>
        <select v-model="count" class="form-select w-auto" aria-label="Rows">
          <option v-for="rows in [10, 25, 100]" :value="rows">{{ rows }} rows</option>
        </select>
        <button class="btn ms-auto" :class="{ 'btn-primary': !live }" @click="live = !live">{{ live ? 'Pause' : 'Resume' }}</button>
      </div>
      <ui-error :error="error"/>
      <hot-keys :reply="replies.hotKeys"/>
      <div class="load-pair">
        <large-keys :reply="replies.largeKeys"/>
        <hot-partitions :reply="replies.hotPartitions"/>
      </div>
      <slow-log :reply="replies.slowLog"/>
      <colocation-advice :reply="replies.advice"/>
    </div>`,
};
