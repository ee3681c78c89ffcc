import { command } from '../api.js';
import { Poller } from '../poller.js';

const REFRESH_MS = 3000;

/** Shows the events that the nodes remember, the newest first. */
export default {
  data: () => ({ count: 12, reply: null, error: null }),
  created() {
    this.poller = new Poller(this.refresh, REFRESH_MS);
    this.poller.start();
  },
  destroyed() {
    this.poller.stop();
  },
  methods: {
    async refresh() {
      try {
        this.reply = await command(['RING', 'EVENTS', 'COUNT', this.count]);
        this.error = null;
      } catch (error) {
        this.error = error;
        if (error.code === 'NOPERM') this.poller.stop(); // Repeating the command would fill the ACL log.
      }
    },
    more() {
      this.count *= 4;
      this.poller.refresh();
    },
  },
  template: `
    <ui-card title="Events" subtitle="What the nodes have logged since they started" flush>
      <ui-error class="m-3" :error="error"/>
      <template v-if="reply">
        <ui-notice v-if="reply.missing.length" class="mx-3 my-2" tone="warning">
          This list is incomplete, because {{ $fmt.names(reply.missing) }} did not answer.
        </ui-notice>
        <ui-table label="Table of events">
          <thead><tr><th>Time</th><th class="event-text">Event</th><th>Logged by</th></tr></thead>
          <tbody>
            <tr v-for="entry in reply.entries">
              <td class="text-muted text-nowrap">{{ $fmt.dateTime(entry.time_ms) }}</td>
              <td class="event-text"><ui-badge v-if="entry.level === 'warning'" tone="warning">Warning</ui-badge> {{ entry.message }}</td>
              <td class="text-muted text-nowrap">{{ $fmt.names(entry.nodes) }}</td>
            </tr>
          </tbody>
        </ui-table>
        <button v-if="reply.entries.length >= count" class="btn btn-sm m-3" @click="more">Show older events</button>
      </template>
    </ui-card>`,
};
