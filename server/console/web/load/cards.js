// The cards of the Load view. Each takes a `reply`, which is an Error if the command failed.
import { toBytes } from '../api.js';
import { count } from '../format.js';
import { oneLine, quote } from '../keys/bytes.js';
import { DataText, KeyLink, TypeBadge } from '../keys/widgets.js';
import { link } from '../router.js';

/** Shows its slot only if there is a reply that is neither an error nor an empty array. */
const ReplyCard = {
  props: ['title', 'subtitle', 'reply', 'empty'],
  computed: { error: ({ reply }) => (reply instanceof Error ? reply : null) },
  template: `
    <ui-card :title="title" :subtitle="subtitle" flush>
      <ui-error v-if="error" class="m-3" :error="error"/>
      <ui-empty v-else-if="!reply">Loading…</ui-empty>
      <ui-empty v-else-if="reply.length === 0">{{ empty }}</ui-empty>
      <slot v-else :rows="reply"/>
    </ui-card>`,
};

const KeyCell = {
  components: { KeyLink },
  props: { row: Object },
  computed: { name: ({ row: { key, key_length: length } }) => (length > toBytes(key).length ? { head: key, length } : key) },
  template: `
    <td class="ranked-key">
      <div class="d-flex gap-2"><key-link :name="name" :params="{ db: row.db }"/><ui-badge v-if="row.db">db {{ row.db }}</ui-badge></div>
    </td>`,
};

const ShareCell = {
  props: { row: Object },
  computed: { percent: ({ row }) => row.share_permille / 10 },
  template: `
    <td class="w-25">
      <div class="load-share">{{ percent ? $fmt.percent(percent) : '&lt;0.1%' }}<ui-meter :value="percent" label="Share of the load"/></div>
    </td>`,
};

const card = (template) => ({
  components: { DataText, KeyCell, ReplyCard, ShareCell, TypeBadge },
  props: ['reply'],
  methods: {
    link,
    rate: (perSecond) => (perSecond ? count(perSecond) : '<1'),
    commandLine: (args) => args.map((arg) => (/\s/.test(arg) ? quote(arg) : oneLine(arg))).join(' '),
  },
  template,
});

export const HotKeys = card(`
  <reply-card v-slot="{ rows }" :reply="reply" title="Hot keys" subtitle="Estimated over the last 30 seconds on all nodes"
              empty="No key that you may read has been used recently.">
    <ui-table label="Hot keys">
      <thead><tr><th>Key</th><th class="num">Requests/s</th><th class="num">Traffic</th><th>Share</th><th class="num">Partition</th><th>Replicas</th></tr></thead>
      <tbody>
        <tr v-for="row in rows">
          <key-cell :row="row"/>
          <td class="num">{{ rate(row.requests_per_s) }}</td>
          <td class="num">{{ $fmt.bytes(row.bytes_per_s) }}/s</td>
          <share-cell :row="row"/>
          <td class="num"><a :href="link('ring', { partition: row.partition })">{{ row.partition }}</a></td>
          <td class="text-muted text-nowrap">{{ row.nodes.join(', ') }}</td>
        </tr>
      </tbody>
    </ui-table>
  </reply-card>`);

export const LargeKeys = card(`
  <reply-card v-slot="{ rows }" :reply="reply" title="Large keys" subtitle="By the size of one replica"
              empty="No large keys were found among those that you may read.">
    <ui-table label="Large keys">
      <thead><tr><th>Key</th><th class="num">Size</th><th class="num">Elements</th><th>Type</th></tr></thead>
      <tbody>
        <tr v-for="row in rows">
          <key-cell :row="row"/>
          <td class="num">{{ $fmt.bytes(row.bytes) }}</td>
          <td class="num">{{ $fmt.count(row.type === 'string' ? null : row.elements) }}</td>
          <td><type-badge :type="row.type"/></td>
        </tr>
      </tbody>
    </ui-table>
  </reply-card>`);

export const HotPartitions = card(`
  <reply-card v-slot="{ rows }" :reply="reply" title="Hot partitions" subtitle="Keys that share a hash tag load the same replicas"
              empty="No partition has been used recently.">
    <ui-table label="Hot partitions">
      <thead><tr><th>Partition</th><th class="num">Requests/s</th><th>Share</th><th>Replicas</th></tr></thead>
      <tbody>
        <tr v-for="row in rows" :key="row.partition">
          <td><a :href="link('ring', { partition: row.partition })">{{ row.partition }}</a></td>
          <td class="num">{{ rate(row.requests_per_s) }}</td>
          <share-cell :row="row"/>
          <td class="text-muted text-nowrap">{{ row.nodes.join(', ') }}</td>
        </tr>
      </tbody>
    </ui-table>
  </reply-card>`);

export const SlowLog = card(`
  <reply-card v-slot="{ rows: { entries, missing } }" class="slow-log" :reply="reply" title="Slow log"
              subtitle="The latest slow commands of all nodes">
    <ui-notice v-if="missing.length" class="mx-3 my-2" tone="warning">This list is incomplete, because {{ $fmt.names(missing) }} did not answer.</ui-notice>
    <ui-table v-if="entries.length" label="Slow log">
      <thead><tr><th class="num">Duration</th><th class="w-100">Command</th><th>Node</th><th>Client</th><th>Time</th></tr></thead>
      <tbody>
        <tr v-for="entry in entries" class="text-nowrap">
          <td class="num">{{ $fmt.micros(entry.duration_us) }}</td>
          <td><span class="slow-command data-text">{{ commandLine(entry.args) }}</span></td>
          <td>{{ entry.node }}</td>
          <td class="text-muted">{{ entry.client }} {{ entry.client_name }}</td>
          <td class="text-muted">{{ $fmt.dateTime(entry.time_ms) }}</td>
        </tr>
      </tbody>
    </ui-table>
    <ui-empty v-else>No command that you may see has exceeded <code>slowlog-log-slower-than</code>.</ui-empty>
  </reply-card>`);

export const ColocationAdvice = card(`
  <reply-card v-slot="{ rows }" :reply="reply" title="Colocation advice" subtitle="Keys whose transactions would run faster in one partition"
              empty="Advice appears here when transactions across partitions often wait for each other.">
    <div v-for="row in rows" class="advice">
      <div class="spread"><h3><data-text :value="row.pattern"/></h3><span class="text-muted">Reported by {{ $fmt.names(row.nodes) }}</span></div>
      <p class="my-2">{{ row.advice }} To move the keys, run this in database {{ row.db }}:</p>
      <code class="user-select-all">{{ row.command }}</code>
    </div>
  </reply-card>`);
