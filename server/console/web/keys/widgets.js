// Small components for showing keys and values.
import { toBytes } from '../api.js';
import { link } from '../router.js';
import { CONTINUATION_BYTES, oneLine, wholeCharacters } from './bytes.js';

export const TYPE_NAMES = { string: 'String', hash: 'Hash', list: 'List', set: 'Set', zset: 'Sorted set', stream: 'Stream' };

/** Shows a string from a reply, which the `clip` option may have shortened. */
export const DataText = {
  props: ['value'],
  computed: {
    text({ value }) {
      if (typeof value === 'string') return oneLine(value);
      return oneLine(wholeCharacters(value.head, toBytes(value.head).length - CONTINUATION_BYTES));
    },
  },
  template: `
    <span class="data-text"><ui-badge v-if="value.head" class="me-2">Start of {{ $fmt.bytes(value.length) }}</ui-badge><bdi>{{ text }}</bdi></span>`,
};

/** A link to a key, unless only the start of its name is known. `params` are those of the Keys view. */
export const KeyLink = {
  components: { DataText },
  props: ['name', 'params'],
  computed: { href: ({ name, params }) => (name.head ? null : link('keys', { ...params, key: name })) },
  template: '<a class="key-link" :href="href" :title="name.head || name"><data-text :value="name"/></a>',
};

export const TypeBadge = {
  props: { type: String },
  computed: { name: ({ type }) => TYPE_NAMES[type] ?? type },
  template: '<span class="type-badge" :data-type="type">{{ name }}</span>',
};

/** Emits `turn` with a page number, counted from 0. If `pages` is known, any page can be entered. */
export const PageControls = {
  props: { page: Number, pages: Number, hasNext: Boolean },
  methods: {
    enter({ target }) {
      if (target.reportValidity()) this.$emit('turn', target.valueAsNumber - 1);
    },
  },
  template: `
    <div v-if="page > 0 || hasNext" class="page-controls">
      <span class="text-muted me-auto" role="status"><slot/></span>
      <button class="btn btn-sm" :disabled="page === 0" @click="$emit('turn', page - 1)">Previous</button>
      <input v-if="pages > 2" class="form-control form-control-sm" type="number" aria-label="Page" required
             min="1" :max="pages" :value="page + 1" @change="enter">
      <span v-if="pages > 2" class="text-muted">of {{ $fmt.count(pages) }}</span>
      <button class="btn btn-sm" :disabled="!hasNext" @click="$emit('turn', page + 1)">Next</button>
    </div>`,
};

/** A mixin whose `load(promise)` sets `result`, `error` and `busy`. Only the latest call has an effect. */
export const Loading = {
  data: () => ({ result: null, error: null, busy: false }),
  methods: {
    async load(promise) {
      this.latest = promise;
      this.busy = true;
      const outcome = await promise.then((result) => ({ result, error: null }), (error) => ({ error }));
      if (this.latest === promise) Object.assign(this, outcome, { busy: false });
    },
  },
};
