// The Keys view. Its URL holds the search (db, match, type, siblings) and the selection (key, field).
import { batch, databaseCount } from '../api.js';
import { navigate, route } from '../router.js';
import KeyDetails from './key_details.js';
import KeyList, { isPattern } from './key_list.js';
import { Loading, TYPE_NAMES } from './widgets.js';

export default {
  components: { KeyDetails, KeyList },
  mixins: [Loading],
  data: () => ({ form: null, searches: 0, databases: 16, TYPE_NAMES }),
  computed: {
    params: () => route.params,
    search: ({ params }) => ({ db: Number(params.db ?? 0), match: params.match, type: params.type, siblings: params.siblings }),
    searchId: ({ search }) => JSON.stringify(search),
    target: ({ params, search }) => (params.key == null ? null : { db: search.db, key: params.key, field: params.field }),
  },
  watch: {
    searchId: {
      immediate: true,
      handler() {
        const { db, match = '', type = '', siblings } = this.search;
        this.form = { db, match, type, siblings: Boolean(siblings) };
      },
    },
  },
  created() {
    this.load(databaseCount().then((count) => { this.databases = count; }));
  },
  methods: {
    submit() {
      const { db, match, type, siblings } = this.form;
      this.searches += 1;
      navigate('keys', { db, match: match || null, type: type || null, siblings: siblings ? 'yes' : null });
      this.load(this.openExactMatch(route.params));
    },

    // A scan could take minutes to reach the key, and the user may not be allowed to scan.
    async openExactMatch(params) {
      const key = params.match;
      if (!key || key.endsWith('*') || params.type || params.siblings) return;
      const [type] = await batch([['TYPE', key]], { db: this.search.db });
      const opens = type instanceof Error ? !isPattern(key) : type !== 'none';
      if (opens && route.params === params) navigate('keys', { ...params, key }, { replace: true });
    },
  },
  template: `
    <div class="stack">
      <form class="key-search" role="search" @submit.prevent="submit">
        <input v-model="form.match" class="form-control" type="search" aria-label="Key name or pattern"
               placeholder="Key name, prefix or pattern, such as cart:*" autocapitalize="off" autocomplete="off" spellcheck="false">
        <select v-model="form.type" class="form-select" aria-label="Type" @change="submit">
          <option value="">All types</option>
          <option v-for="(name, type) in TYPE_NAMES" :value="type">{{ name }}</option>
        </select>
        <select v-model="form.db" class="form-select" aria-label="Database" @change="submit">
          <option v-for="(_, db) in Math.max(databases, search.db + 1)" :value="db">Database {{ db }}</option>
        </select>
        <label><input v-model="form.siblings" type="checkbox" @change="submit">With siblings</label>
        <button class="btn btn-primary">Search</button>
      </form>
      <ui-error :error="error"/>
      <div class="key-panes" :class="{ 'has-selection': target }">
        <key-list :key="searchId + searches" :search="search" :selected="params.key"/>
        <key-details v-if="target" :key="JSON.stringify(target)" :target="target" :search="search"/>
        <ui-card v-else class="key-placeholder">
          <ui-empty title="Select a key">See its value, the nodes that store it, and any concurrent versions.</ui-empty>
        </ui-card>
      </div>
    </div>`,
};
