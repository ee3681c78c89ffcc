import { command } from '../api.js';
import { Poller } from '../poller.js';
import { navigate, route } from '../router.js';
import { NodeDetails, PartitionDetails } from './details.js';
import HintsCard from './hints_card.js';
import NodeTable from './node_table.js';
import RingDrawing from './ring_drawing.js';
import TransferProgress from './transfer_progress.js';

// The list of partitions is the largest part of a report, so a large ring is polled less often.
const POLL_MIN_MS = 2000;
const POLL_MS_PER_PARTITION = 1;

/** Shows the ring and its nodes. The URL's parameter `node` or `partition` selects one. */
export default {
  components: { HintsCard, NodeDetails, NodeTable, PartitionDetails, RingDrawing, TransferProgress },
  props: { report: Object },
  data: () => ({ partitions: [], error: null }),
  computed: {
    node: ({ report }) => report.nodes.find(({ name }) => name === route.params.node),
    nodeName: ({ node }) => node?.name,
    partitionText: () => route.params.partition,
    partition: ({ partitionText }) => (partitionText ? Number(partitionText) : null),
    leaders: ({ partitions }) => partitions.filter(({ leader }) => leader !== null).length,
  },
  created() {
    this.poller = new Poller(this.load, Math.max(POLL_MIN_MS, this.report.partition_count * POLL_MS_PER_PARTITION));
    this.poller.start();
  },
  destroyed() {
    this.poller.stop();
  },
  methods: {
    async load() {
      try {
        this.partitions = Object.freeze((await command(['RING', 'REPORT', 'PARTITIONS'])).partitions);
        this.error = null;
      } catch (error) {
        this.error = error;
      }
    },
    select(params) {
      navigate('ring', params, { replace: true });
    },
    async showNode(node) {
      this.select({ node });
      await this.$nextTick();
      this.$refs.details.$el.focus();
    },
  },
  template: `
    <ui-card v-if="!report.member"><ui-empty title="There is no ring to show.">This node is not a member of a cluster yet.</ui-empty></ui-card>
    <div v-else class="stack" @keydown.esc="select({})">
      <ui-error :error="error"/>
      <div class="ring-layout">
        <ui-card title="Partitions and replicas" subtitle="Each spoke is a partition, with a cell for each node that stores it.">
          <template #actions>
            <input class="form-control form-control-sm partition-field" type="number" min="0" :max="partitions.length - 1"
                   aria-label="Partition" placeholder="Partition" :value="partitionText" @input="select({ partition: $event.target.value })">
          </template>
          <ring-drawing :report="report" :partitions="partitions" :node="nodeName" :partition="partition"
                        @node="select($event === nodeName ? {} : { node: $event })" @partition="select({ partition: $event })"/>
          <ul class="legend ring-legend">
            <li><span class="swatch"></span>Replica</li>
            <li><span class="swatch leader"></span>Leader</li>
            <li><span class="swatch down"></span>Node down</li>
            <li><span class="swatch hints"></span>Hints</li>
            <li v-if="report.transfers.active"><span class="swatch arriving"></span>Being copied</li>
            <li v-if="report.partitions_unavailable"><span class="swatch unavailable"></span>No quorum (outer edge)</li>
          </ul>
        </ui-card>
        <div class="stack">
          <node-details v-if="node" ref="details" :node="node" tabindex="-1">
            <button class="btn btn-sm btn-link" @click="select({})">Close</button>
          </node-details>
          <partition-details v-else-if="partitions[partition]" :index="partition" :partition="partitions[partition]">
            <button class="btn btn-sm btn-link" @click="select({})">Close</button>
          </partition-details>
          <ui-card v-else title="Availability" subtitle="Select a node or a partition to see its details.">
            <div class="row row-cols-3">
              <ui-stat label="Partitions" :value="$fmt.count(report.partition_count)"/>
              <ui-stat label="No quorum" :value="$fmt.count(report.partitions_unavailable)"
                       :data-tone="report.partitions_unavailable > 0 && 'critical'"/>
              <ui-stat label="Leaders" :value="$fmt.count(leaders)" note="Elected on demand"/>
            </div>
          </ui-card>
          <hints-card :report="report"/>
          <ui-card title="Transfers" subtitle="Partitions move when a node joins, leaves or is replaced." class="flex-grow-1">
            <transfer-progress :transfers="report.transfers"/>
          </ui-card>
        </div>
      </div>
      <ui-card title="Nodes" subtitle="“Safe to stop” applies to one node at a time." flush>
        <node-table :nodes="report.nodes" :selected="nodeName" @select="showNode"/>
      </ui-card>
    </div>`,
};
