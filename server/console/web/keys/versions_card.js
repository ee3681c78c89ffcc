import { isBinary, toBytes } from '../api.js';
import { escapeBytes, hexDump, indentJson, isPlainText, wholeCharacters } from './bytes.js';
import ResolveForm from './resolve_form.js';
import { PAGE_BYTES, WRITABLE_BYTES } from './versions.js';
import { PageControls } from './widgets.js';

const TIME = new Intl.DateTimeFormat('en-GB', {
  day: 'numeric', month: 'short', year: 'numeric', hour: '2-digit', minute: '2-digit', second: '2-digit',
  fractionalSecondDigits: 3, timeZoneName: 'short',
});

/** Returns `{text, isHex}` for one page of a value. */
function formatPage({ value, size }, page, format) {
  const text = wholeCharacters(value, PAGE_BYTES, page === 0);
  if (format === 'Hex' || (format === 'Automatic' && isBinary(text))) {
    return { text: hexDump(toBytes(value).subarray(0, PAGE_BYTES), page * PAGE_BYTES), isHex: true };
  }
  if (!isPlainText(text)) return { text: text.split('\n').map(escapeBytes).join('\n') };
  return { text: (format === 'Automatic' && size <= PAGE_BYTES && indentJson(text)) || text };
}

/** The versions of a string or field, side by side. `description` is the result of readVersions(). */
export default {
  components: { PageControls, ResolveForm },
  props: { target: Object, description: Object },
  data: () => ({ format: 'Automatic', change: null, WRITABLE_BYTES }),
  computed: {
    versions: ({ description: { versions, page }, format }) => versions.map((each) => ({ ...each, ...formatPage(each, page, format) })),
    hasSiblings: ({ versions }) => versions.length > 1,
    size: ({ versions }) => Math.max(...versions.map(({ size }) => size)),
    pages: ({ size }) => Math.ceil(size / PAGE_BYTES),
    range: ({ description: { page }, size, $fmt }) => [page * PAGE_BYTES + 1, Math.min((page + 1) * PAGE_BYTES, size)].map($fmt.count).join('–'),
  },
  methods: {
    writeTime: (ms) => TIME.format(ms),
    begin(index, edits, { target: button }) {
      this.change = { seen: this.description, index, edits };
      this.button = button;
    },
    cancel() {
      this.change = null;
      this.$nextTick(() => this.button.focus());
    },
  },
  template: `
    <ui-card :title="hasSiblings ? 'Siblings' : 'Value'">
      <select slot="actions" v-model="format" class="form-select form-select-sm w-auto" aria-label="Format">
        <option>Automatic</option><option>Text</option><option>Hex</option>
      </select>
      <div class="versions">
        <article v-for="(version, index) in versions" class="version"
                 :class="{ selected: change && change.seen.versions[change.index].dot === version.dot }">
          <header v-if="version.dot">
            <div v-if="hasSiblings" class="spread">
              <h3>Version {{ index + 1 }}</h3>
              <ui-badge v-if="index === versions.length - 1" tone="info">Newest</ui-badge>
            </div>
            <div :title="version.dot">Written through <strong>{{ version.node || 'an unidentified node' }}</strong></div>
            <time class="text-muted">{{ writeTime(version.time_ms) }}</time>
            <div v-if="hasSiblings && version.expires_ms" class="text-muted">Expires {{ $fmt.dateTime(version.expires_ms) }}</div>
          </header>
          <pre :key="description.page" :class="{ hex: version.isHex }" tabindex="0">{{ version.text }}</pre>
          <footer>
            <span class="text-muted me-auto">{{ $fmt.bytes(version.size) }}</span>
            <span v-if="version.size > WRITABLE_BYTES" class="text-muted">Use a Redis client to write a value of this size.</span>
            <template v-else-if="version.dot">
              <button class="btn btn-sm" :disabled="!!change" @click="begin(index, true, $event)">Edit</button>
              <button v-if="hasSiblings" class="btn btn-sm btn-primary" :disabled="!!change"
                      @click="begin(index, false, $event)">Keep this version</button>
            </template>
          </footer>
        </article>
      </div>
      <page-controls class="mt-3" :page="description.page" :pages="pages" :has-next="description.page + 1 < pages"
                     @turn="$emit('turn', $event)">Bytes {{ range }}</page-controls>
      <resolve-form v-if="change" v-bind="change" :target="target" @cancel="cancel" @saved="change = null; $emit('saved')"/>
    </ui-card>`,
};
