import { escapeBytes, isPlainText, unescapeBytes } from './bytes.js';
import { replaceVersions, wholeValue } from './versions.js';
import { Loading } from './widgets.js';

/** Replaces all versions in the reply `seen` with the one at `index`, which `edits` lets the user change. */
export default {
  mixins: [Loading],
  props: { target: Object, seen: Object, index: Number, edits: Boolean },
  data: () => ({ text: null, isEscaped: false }),
  computed: {
    version: ({ seen, index }) => seen.versions[index],
    others: ({ seen }) => seen.versions.length - 1,
  },
  async mounted() {
    await this.load(this.read());
    await this.$nextTick();
    (this.$refs.editor ?? this.$refs.cancel)?.focus();
  },
  methods: {
    async read() {
      const value = await wholeValue(this.target, this.seen, this.version);
      this.isEscaped = !isPlainText(value);
      this.text = this.isEscaped ? escapeBytes(value) : value;
    },
    async save() {
      await replaceVersions(this.target, this.seen, this.version, this.isEscaped ? unescapeBytes(this.text) : this.text);
      this.$emit('saved');
    },
  },
  template: String.raw`
    <form class="resolve-form stack" @submit.prevent="load(save())">
      <div v-if="edits && text !== null">
        <label class="form-label" for="new-value">New value</label>
        <textarea id="new-value" ref="editor" v-model="text" class="form-control font-monospace" rows="6"
                  autocapitalize="off" spellcheck="false"/>
        <div v-if="isEscaped" class="form-text">This value is not plain text. Write a byte as \xff, and a backslash as \\.</div>
      </div>
      <div role="status">
        <strong v-if="!edits">Keep version {{ index + 1 }} and discard {{ $fmt.plural(others, 'other version') }}?</strong>
        <strong v-else-if="others">The new value replaces the {{ others + 1 }} versions.</strong>
        The {{ target.field == null ? 'key' : 'field' }} will {{ version.expires_ms ? 'expire on ' + $fmt.dateTime(version.expires_ms) : 'not expire' }}.
        Versions that you have not seen are kept.
      </div>
      <ui-error :error="error"/>
      <div class="d-flex gap-2">
        <button class="btn btn-primary" :disabled="busy || text === null">{{ others ? 'Resolve' : 'Save' }}</button>
        <button ref="cancel" class="btn" type="button" @click="$emit('cancel')">Cancel</button>
      </div>
    </form>`,
};
