import { link, navigate } from '../router.js';
import { COLLECTIONS, PAGE_ELEMENTS, readElements } from './collections.js';
import { DataText, Loading, PageControls } from './widgets.js';

/** The elements of the key in `params`. `description` is the result of readVersions(). */
export default {
  components: { DataText, PageControls },
  mixins: [Loading],
  props: { params: Object, description: Object },
  data: () => ({ wanted: '' }),
  computed: {
    fieldName: ({ collection, description }) => description.context && collection.columns[collection.field],
    collection: ({ description }) => COLLECTIONS[description.type],
    pages: ({ collection, description }) => (collection.isIndexed ? Math.ceil(description.elements / PAGE_ELEMENTS) : null),
  },
  watch: {
    description: {
      immediate: true,
      handler() {
        if (this.collection) this.turn(0, [this.collection.start]);
      },
    },
  },
  methods: {
    /** `positions` holds the cursor of each page up to the next one. */
    turn(page, positions = this.result.positions) {
      const position = this.collection.isIndexed ? page * PAGE_ELEMENTS : positions[page];
      this.load(readElements(this.collection, this.params, position).then(
        ({ rows, next }) => ({ rows, page, hasNext: next !== null, positions: [...positions.slice(0, page + 1), next] })));
    },
    openField() {
      navigate('keys', { ...this.params, field: this.wanted });
    },
    fieldLink(field) {
      return link('keys', { ...this.params, field });
    },
  },
  template: `
    <ui-card v-if="collection" class="collection" :title="collection.title" :aria-busy="busy" flush>
      <form v-if="fieldName" slot="actions" class="d-flex gap-2" @submit.prevent="openField">
        <input v-model="wanted" class="form-control form-control-sm" :aria-label="fieldName" :placeholder="fieldName"
               autocapitalize="off" spellcheck="false" required>
        <button class="btn btn-sm">Open</button>
      </form>
      <ui-error class="m-3" :error="error"/>
      <template v-if="result">
        <ui-table v-if="result.rows.length" :key="result.page" :label="collection.title">
          <thead><tr><th v-for="column in collection.columns.slice(0, result.rows[0].length)">{{ column }}</th></tr></thead>
          <tbody>
            <tr v-for="row in result.rows">
              <td v-for="(cell, column) in row" :data-column="collection.columns[column]">
                <div v-if="Array.isArray(cell)">
                  <div v-for="[name, value] in cell"><data-text class="text-muted me-2" :value="name"/> <data-text :value="value"/></div>
                </div>
                <a v-else-if="column === collection.field && description.context && !cell.head" :href="fieldLink(cell)"><data-text :value="cell"/></a>
                <data-text v-else :value="cell"/>
              </td>
            </tr>
          </tbody>
        </ui-table>
        <ui-empty v-else>This page has no elements.</ui-empty>
        <page-controls :page="result.page" :pages="pages" :has-next="result.hasNext" @turn="turn">Page {{ result.page + 1 }}</page-controls>
      </template>
    </ui-card>
    <ui-notice v-else>The console cannot show the elements of this type. Use a Redis client.</ui-notice>`,
};
