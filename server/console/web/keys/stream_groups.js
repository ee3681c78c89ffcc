import { command } from '../api.js';
import { count, duration } from '../format.js';
import { oneLine } from './bytes.js';
import { PAGE_ELEMENTS } from './collections.js';
import { DataText, Loading, PageControls } from './widgets.js';

const GROUP_COLUMNS = {
  Consumers: (group) => count(group.consumers),
  Pending: (group) => count(group.pending),
  Lag: (group) => (group.lag === null ? 'Unknown' : count(group.lag)),
  'Last delivered': (group) => group['last-delivered-id'],
};
const CONSUMER_COLUMNS = {
  Pending: (consumer) => count(consumer.pending),
  'Last seen': (consumer) => `${duration(consumer.idle)} ago`,
};

/** The groups of a stream, or the consumers of its `group`. A new `description` makes it read them again. */
export default {
  name: 'StreamGroups',
  components: { DataText, PageControls },
  mixins: [Loading],
  props: { target: Object, description: Object, group: String },
  data: () => ({ page: 0, opened: null }),
  computed: {
    listsGroups: ({ group }) => group == null,
    title: ({ listsGroups, group }) => (listsGroups ? 'Consumer groups' : `Consumers of ${oneLine(group)}`),
    columns: ({ listsGroups }) => (listsGroups ? GROUP_COLUMNS : CONSUMER_COLUMNS),
    pages: ({ result }) => Math.ceil(result.length / PAGE_ELEMENTS),
    rows: ({ result, page }) => result.slice(page * PAGE_ELEMENTS, (page + 1) * PAGE_ELEMENTS),
    isOpen: ({ result, opened }) => result?.some(({ name }) => name === opened),
  },
  watch: {
    description: {
      immediate: true,
      handler() {
        const { db, key } = this.target;
        this.page = 0;
        this.load(command(this.listsGroups ? ['XINFO', 'GROUPS', key] : ['XINFO', 'CONSUMERS', key, this.group], { db }));
      },
    },
  },
  template: `
    <div v-if="error || (result && result.length)" class="stack">
      <ui-card class="stream-info" :title="title" :aria-busy="busy" flush
               :subtitle="listsGroups ? 'Pending entries await an acknowledgement. The lag counts entries that are not delivered yet.' : null">
        <ui-error v-if="error" class="m-3" :error="error"/>
        <template v-else>
          <ui-table :label="title">
            <thead><tr><th>Name</th><th v-for="(_, column) in columns">{{ column }}</th></tr></thead>
            <tbody>
              <tr v-for="row in rows">
                <td>
                  <a v-if="row.consumers" href="#" :aria-expanded="String(row.name === opened)"
                     @click.prevent="opened = row.name === opened ? null : row.name"><data-text :value="row.name"/></a>
                  <data-text v-else :value="row.name"/>
                </td>
                <td v-for="textOf in columns">{{ textOf(row) }}</td>
              </tr>
            </tbody>
          </ui-table>
          <page-controls :page="page" :pages="pages" :has-next="page + 1 < pages" @turn="page = $event">Page {{ page + 1 }}</page-controls>
        </template>
      </ui-card>
      <stream-groups v-if="isOpen" :key="opened" :target="target" :description="description" :group="opened"/>
    </div>`,
};
