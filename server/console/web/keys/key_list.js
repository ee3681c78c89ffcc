import { KeyScan } from './key_scan.js';
import { KeyLink, Loading, TypeBadge } from './widgets.js';

/** Returns whether search text is a glob pattern. Other text is the start of a name. */
export const isPattern = (text) => /[*?[\\]/.test(text);

/** The keys that match `search`, which is `{db, match, type, siblings}` and must not change. */
export default {
  components: { KeyLink, TypeBadge },
  mixins: [Loading],
  props: { search: Object, selected: String },
  computed: {
    title: ({ result, $fmt }) => (result ? $fmt.plural(result.rows.length, 'key') + (result.complete ? '' : ' so far') : 'Keys'),
  },
  created() {
    const { db, match = '', type, siblings } = this.search;
    this.scan = new KeyScan({ db, type, siblingsOnly: Boolean(siblings), pattern: isPattern(match) ? match : `${match}*` });
    this.more();
  },
  destroyed() {
    this.scan.cancel();
  },
  methods: {
    more() {
      if (!this.busy) this.load(this.scan.more());
    },
  },
  template: `
    <ui-card class="key-list" :title="title" flush>
      <ul v-if="result && result.rows.length">
        <li v-for="row in result.rows" :class="{ selected: row.name === selected }">
          <key-link :name="row.name" :params="search" :aria-current="row.name === selected"/>
          <small v-if="row.ttlMs > 0" class="text-muted text-nowrap" title="Time to live">{{ $fmt.duration(row.ttlMs) }}</small>
          <type-badge v-if="row.type" :type="row.type"/>
        </li>
      </ul>
      <ui-empty v-else-if="result && result.complete" title="No keys found">
        Database {{ search.db }} has no matching keys that you may read.
      </ui-empty>
      <ui-error class="m-3" :error="error"/>
      <footer v-if="!result || !result.complete">
        <button class="btn btn-sm w-100" :aria-disabled="busy" @click="more">{{ busy ? 'Scanning…' : 'Scan more' }}</button>
      </footer>
    </ui-card>`,
};
