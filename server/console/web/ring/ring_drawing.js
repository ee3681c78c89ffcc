import { isDown, receivesHints } from '../cluster.js';
import { compact } from '../format.js';
import { INNER_RADIUS, OUTER_RADIUS, cell, chord, partitionAt, pathsByNode, point, unavailablePath } from './geometry.js';
import { nodeColor } from './node_style.js';

const ORBIT = 122; // The distance of the nodes from the centre.
const ROOMY_NODES_MAX = 6; // Up to this many nodes each have their own band and a two-line label.
const LABEL_LENGTH_MAX = 11;

/** Shortens a name in the middle, because the names of nodes usually differ at the end. */
function shorten(name) {
  return name.length > LABEL_LENGTH_MAX ? `${name.slice(0, 4)}…${name.slice(-6)}` : name;
}

function labelAttributes(turn, size, roomy) {
  if (roomy) return { 'text-anchor': 'middle', y: turn < 0.2 || turn > 0.8 ? -size - 34 : size + 18 };
  const side = turn < 0.5 ? 1 : -1;
  return { 'text-anchor': side > 0 ? 'start' : 'end', x: side * (size + 7), transform: `rotate(${turn * 360 - side * 90})` };
}

function caption(node, transfer) {
  if (node.hints_waiting) return `${compact(node.hints_waiting)} ${node.hints_waiting === 1 ? 'hint waits' : 'hints wait'}`;
  return transfer && !isDown(node) ? `${transfer.percent}% received` : node.state;
}

/**
 * Draws the partitions as a ring with one cell per replica, and the nodes and their hints inside
 * it. Emits "node" with a name, or "partition" with a number, when the user selects one.
 */
export default {
  props: { report: Object, partitions: Array, node: String, partition: Number },
  data: () => ({ hovered: null, bandOwners: null }),
  computed: {
    roomy: ({ report }) => report.nodes.length <= ROOMY_NODES_MAX,
    size: ({ report }) => Math.min(22, (2.2 * ORBIT) / report.nodes.length),
    paths: ({ partitions, bandOwners }) => pathsByNode(partitions, bandOwners),
    unavailable: ({ partitions }) => unavailablePath(partitions),
    leaderSize: ({ partitions }) => Math.max(1, Math.min(7, 900 / partitions.length)),
    ticks: ({ partitions }) => [1, 3, 5, 7, 0].map((eighth) => (
      { label: (eighth * partitions.length) / 8, at: point(eighth / 8, OUTER_RADIUS + (eighth ? 28 : 17)) })),
    marks({ report, size, roomy }) {
      return report.nodes.map((node, index, { length }) => {
        const transfer = report.transfers.nodes.find((each) => each.node === node.name);
        return {
          ...node,
          transfer,
          down: isDown(node),
          color: nodeColor(node, index),
          at: point(index / length, length > 1 ? ORBIT : 0),
          label: labelAttributes(index / length, size, roomy),
          caption: caption(node, transfer),
          paths: this.paths.get(node.name) ?? {},
        };
      });
    },
    marksByName: ({ marks }) => new Map(marks.map((mark) => [mark.name, mark])),
    hintLines({ report, marksByName }) {
      return report.hints.flatMap(({ holder, target, hints }) => {
        const [from, to] = [marksByName.get(holder), marksByName.get(target)];
        if (!from || !to) return [];
        const width = 1.5 + Math.log10(1 + hints) / 2;
        return { path: chord(from.at, to.at), width, draining: receivesHints(report, to) };
      });
    },
    /** The outline of the selected partition, with a line to each of its replicas. */
    selection({ partitions, partition, marks }) {
      if (!partitions[partition]) return '';
      const start = point((partition + 0.5) / partitions.length, INNER_RADIUS - 2);
      const holders = marks.filter(({ name }) => partitions[partition].replicas.includes(name));
      return cell(partition, partitions.length, INNER_RADIUS - 2, OUTER_RADIUS + 2)
        + holders.map(({ at }) => chord(start, at)).join('');
    },
    highlighted: ({ hovered, node, marksByName }) => (marksByName.has(hovered) ? hovered : node),
  },
  watch: {
    // Unlike a computed property, this does not cause the paths to be rebuilt for every report.
    partitions: {
      immediate: true,
      handler() {
        this.bandOwners = this.roomy ? this.report.nodes.map(({ name }) => name) : null;
      },
    },
  },
  methods: {
    shorten,
    pickPartition({ clientX, clientY }) {
      const { x, y } = new DOMPoint(clientX, clientY).matrixTransform(this.$el.getScreenCTM().inverse());
      this.$emit('partition', partitionAt(x, y, this.partitions.length));
    },
  },
  template: `
    <svg class="ring-drawing" :class="{ roomy }" viewBox="-290 -298 580 584" role="img"
         aria-label="The partitions and their replicas. The table of nodes and the partition field give the same information.">
      <circle class="ring-orbit" r="${ORBIT}"/>
      <g v-if="partitions.length" class="ring-bands" @click="pickPartition">
        <circle r="${(INNER_RADIUS + OUTER_RADIUS) / 2}" stroke-width="${OUTER_RADIUS - INNER_RADIUS}"/>
        <g v-for="mark in marks" :key="mark.id" :style="{ color: mark.color }"
           :class="{ dimmed: highlighted && highlighted !== mark.name && !mark.down }">
          <path class="ring-replicas" :d="mark.paths.replicas"/>
          <path class="ring-arriving" :d="mark.paths.arriving"/>
          <path class="ring-leaders" :d="mark.paths.leaders" :stroke-width="leaderSize"/>
        </g>
        <path class="ring-unavailable" :d="unavailable"/>
        <text v-for="tick in ticks" :x="tick.at[0]" :y="tick.at[1]">{{ tick.label }}</text>
      </g>
      <path class="ring-selection" :d="selection"/>
      <path v-for="line in hintLines" class="ring-hints" :class="{ draining: line.draining }" :d="line.path" :stroke-width="line.width"/>
      <g v-for="mark in marks" :key="mark.id" class="ring-node" :class="{ down: mark.down }"
         :transform="'translate(' + mark.at + ')'" :style="{ color: mark.color }"
         @click="$emit('node', mark.name)" @pointerenter="hovered = mark.name" @pointerleave="hovered = null">
        <title>{{ mark.name }}: {{ mark.caption }}</title>
        <circle v-if="highlighted === mark.name || mark.transfer" class="ring-halo" :r="size + 4"/>
        <circle v-if="mark.transfer" class="ring-progress" :r="size + 4" pathLength="100"
                :stroke-dasharray="mark.transfer.percent + ' 100'" transform="rotate(-90)"/>
        <circle class="ring-disc" :r="size"/>
        <path v-if="mark.down" d="M-7-7L7 7M7-7L-7 7" :transform="'scale(' + size / 20 + ')'"/>
        <path v-else-if="roomy" d="M-9-8H9v6H-9zM-9 2H9v6H-9zM-5-5h0M-5 5h0"/>
        <text v-bind="mark.label">{{ shorten(mark.name) }}<tspan v-if="roomy" x="0" dy="18">{{ mark.caption }}</tspan></text>
      </g>
    </svg>`,
};
