import { link } from '../router.js';
import CollectionCard from './collection_card.js';
import StreamGroups from './stream_groups.js';
import { hasSiblings, readVersions } from './versions.js';
import VersionsCard from './versions_card.js';
import { DataText, Loading, TypeBadge } from './widgets.js';

/** One key or field. It is read only on request, so that versions never change while they are compared. */
export default {
  components: { CollectionCard, DataText, StreamGroups, TypeBadge, VersionsCard },
  mixins: [Loading],
  props: { target: Object, search: Object },
  data: () => ({ saved: false }),
  computed: {
    keyParams: ({ search, target }) => ({ ...search, key: target.key }),
    isCollection: ({ result, target }) => target.field == null && !['string', 'none'].includes(result.type),
    hasConflict: ({ result }) => hasSiblings(result),
  },
  mounted() {
    this.$refs.heading.focus();
    this.read(0);
  },
  methods: {
    link,
    read(page) {
      this.saved = false;
      return this.load(readVersions(this.target, page));
    },
    async showSaved() {
      await this.read(0);
      this.saved = true;
      this.$refs.heading?.focus();
    },
  },
  template: `
    <div class="key-details stack" :aria-busy="busy">
      <ui-card>
        <div class="key-heading">
          <h2 ref="heading" tabindex="-1">
            <data-text v-if="target.field == null" :value="target.key"/>
            <template v-else>
              <a :href="link('keys', keyParams)"><data-text :value="target.key"/></a> › <data-text :value="target.field"/>
            </template>
          </h2>
          <button class="btn btn-sm" @click="read(0)">Refresh</button>
          <a class="btn btn-sm" :href="link('keys', search)">Close</a>
        </div>
        <dl v-if="result && result.type !== 'none'" class="key-facts">
          <div><dt>Type</dt><dd><type-badge :type="result.type"/></dd></div>
          <div v-if="result.elements"><dt>Elements</dt><dd>{{ $fmt.count(result.elements) }}</dd></div>
          <div v-if="result.context || result.ttl_ms">
            <dt>Expires</dt><dd>{{ result.ttl_ms ? 'In ' + $fmt.duration(result.ttl_ms) : 'Never' }}</dd>
          </div>
          <template v-if="result.nodes">
            <div><dt>Partition</dt><dd><a :href="link('ring', { partition: result.partition })">{{ result.partition }}</a></dd></div>
            <div><dt>Replicas</dt><dd>{{ result.nodes.join(', ') }}</dd></div>
          </template>
        </dl>
        <div v-else-if="busy" class="text-muted">Loading…</div>
      </ui-card>
      <ui-error :error="error"/>
      <template v-if="result">
        <ui-notice v-if="saved" tone="ok">
          The value was saved.
          <template v-if="hasConflict && !error">Another client wrote in the meantime, and its version was kept.</template>
        </ui-notice>
        <ui-notice v-if="hasConflict" tone="warning">
          <strong>{{ result.summary }}</strong>
          <div v-for="{ field, versions } in result.conflicts">
            <a :href="link('keys', { ...keyParams, field })"><data-text :value="field"/></a> has {{ versions }} versions.
          </div>
          <div v-if="result.versions.length">Keep one of them, or edit one to merge them.</div>
        </ui-notice>
        <stream-groups v-if="result.type === 'stream'" :target="target" :description="result"/>
        <collection-card v-if="isCollection" :key="result.type" :params="keyParams" :description="result"/>
        <versions-card v-else-if="result.versions.length" :target="target" :description="result" @turn="read" @saved="showSaved"/>
        <ui-card v-else><ui-empty :title="result.summary"/></ui-card>
        <ui-card v-if="result.contributions.length" title="Increments by site">
          <ui-table label="Increments by site">
            <thead><tr><th>Site</th><th>Node</th><th class="text-end">Sum</th></tr></thead>
            <tbody>
              <tr v-for="{ datacenter, node, amount } in result.contributions">
                <td>{{ datacenter }}</td>
                <td>{{ node || 'retired writers' }}</td>
                <td class="text-end">{{ amount }}</td>
              </tr>
            </tbody>
          </ui-table>
        </ui-card>
        <ui-card v-if="result.explanation.length" title="Context">
          <p v-for="sentence in result.explanation" class="mb-2"><ui-prose :text="sentence"/></p>
          <details v-if="result.context">
            <summary class="text-muted">Token for DPUT and DDEL</summary>
            <span class="data-text user-select-all">{{ result.context }}</span>
          </details>
        </ui-card>
      </template>
    </div>`,
};
