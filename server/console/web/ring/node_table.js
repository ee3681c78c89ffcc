import { isDown } from '../cluster.js';
import { nodeColor, stateTone } from './node_style.js';

/** Lists the nodes, starting with those that are not up. Emits "select" with a node's name. */
export default {
  props: { nodes: Array, selected: String },
  computed: {
    rows: ({ nodes }) => nodes.map((node, index) => ({ ...node, color: nodeColor(node, index) }))
      .sort((a, b) => (a.state === 'up') - (b.state === 'up')),
  },
  methods: { isDown, stateTone },
  template: `
    <ui-table label="Table of nodes" class="node-table">
      <thead>
        <tr>
          <th>Node</th><th>State</th><th>Safe to stop</th><th>Zone</th><th class="num">Replicas</th><th class="num">Leads</th>
          <th>Disk</th><th>Memory</th><th class="num">CPU</th><th class="num">Requests/s</th><th class="num">p99</th>
        </tr>
      </thead>
      <tbody>
        <tr v-for="node in rows" :key="node.id" :class="{ selected: node.name === selected }" :data-node="node.name">
          <th scope="row">
            <button class="btn btn-link p-0" @click="$emit('select', node.name)">
              <span class="swatch" :style="{ color: node.color }"></span>{{ node.name }}
            </button>
          </th>
          <td><ui-badge :tone="stateTone(node)">{{ node.state }}</ui-badge></td>
          <td>
            <template v-if="isDown(node)">–</template>
            <template v-else-if="node.can_stop">Yes</template>
            <template v-else>
              <ui-badge tone="warning">No</ui-badge>
              <button class="btn btn-sm btn-link p-0" :title="node.can_stop_reason" @click="$emit('select', node.name)">Why?</button>
            </template>
          </td>
          <td>{{ [node.datacenter, node.zone].filter(Boolean).join(' / ') }}</td>
          <td class="num">{{ $fmt.count(node.partitions) }}</td>
          <td v-if="node.version === null" colspan="6" class="text-muted">
            No answer{{ node.down_ms === null ? '' : ' for ' + $fmt.duration(node.down_ms) }} ·
            {{ $fmt.plural(node.hints_waiting, 'hint') }} waiting
          </td>
          <template v-else>
            <td class="num">{{ $fmt.count(node.leaders) }}</td>
            <td>
              {{ $fmt.bytes(node.data_bytes) }}
              <template v-if="node.disk_total_bytes">
                <span class="small text-muted">· {{ $fmt.bytes(node.disk_free_bytes) }} free</span>
                <ui-meter :value="100 - 100 * node.disk_free_bytes / node.disk_total_bytes" label="Disk in use"/>
              </template>
            </td>
            <td>
              {{ $fmt.bytes(node.memory_bytes) }}
              <template v-if="node.memory_limit_bytes">
                <span class="small text-muted">of {{ $fmt.bytes(node.memory_limit_bytes) }}</span>
                <ui-meter :value="100 * node.memory_bytes / Number(node.memory_limit_bytes)" label="Memory in use"/>
              </template>
            </td>
            <td class="num">{{ $fmt.percent(node.cpu_percent) }}</td>
            <td class="num">{{ $fmt.count(node.requests_per_s) }}</td>
            <td class="num">{{ $fmt.micros(node.p99_us) }}</td>
          </template>
        </tr>
      </tbody>
    </ui-table>`,
};
