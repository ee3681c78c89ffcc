/** Shows the consequences of a reply to RING PLAN. */
export default {
  props: { plan: Object, report: Object },
  computed: {
    bytes: ({ plan }) => plan.transfers.reduce((sum, { bytes }) => sum + bytes, 0),
    copies: ({ plan }) => plan.transfers.reduce((sum, { copies }) => sum + copies, 0),
    /** Each node's number of replicas before and after the change. */
    rows({ plan, report }) {
      const before = new Map(report.nodes.map((node) => [node.name, node.partitions]));
      const after = new Map(before);
      for (const { from, to } of plan.moves) {
        for (const name of from) after.set(name, (after.get(name) ?? 0) - 1);
        for (const name of to) after.set(name, (after.get(name) ?? 0) + 1);
      }
      return Array.from(after, ([name, replicas]) => ({
        name,
        before: before.get(name) ?? 0,
        after: replicas,
        bytes: plan.transfers.find(({ to }) => to === name)?.bytes,
      })).sort((a, b) => Math.abs(b.after - b.before) - Math.abs(a.after - a.before));
    },
    most: ({ rows }) => Math.max(...rows.map(({ after }) => after)),
    remaining: ({ plan }) => plan.crowded.reduce((least, { nodes }) => Math.min(least, nodes), plan.replicas),
    losesServingNode: ({ plan, report }) => plan.changes.some((change) => change.startsWith(`leave ${report.node} (`)),
  },
  template: `
    <div class="stack">
      <ul class="change-list"><li v-for="change in plan.changes">{{ change }}</li></ul>
      <div class="spread">
        <ui-stat label="Partitions that move" :value="$fmt.count(plan.partitions_that_move) + ' of ' + $fmt.count(report.partition_count)"/>
        <ui-stat label="Replicas to copy" :value="$fmt.count(copies)"/>
        <ui-stat label="Data to copy, estimated" :value="$fmt.bytes(bytes)"/>
      </div>
      <ui-notice v-if="remaining < plan.replicas" tone="warning">
        Partitions will have only {{ $fmt.plural(remaining, 'node') }} for {{ plan.replicas }} replicas, so they will
        tolerate fewer failures than configured.
      </ui-notice>
      <ui-notice v-else-if="plan.crowded.length" tone="warning">
        The replicas of {{ $fmt.plural(plan.crowded.length, 'partition') }} cannot all be on different nodes in different zones.
      </ui-notice>
      <ui-notice v-if="plan.warning" tone="warning">{{ plan.warning }}.</ui-notice>
      <ui-notice v-if="losesServingNode" tone="warning">
        {{ report.node }} serves this page and will exit. Open another node's console to watch the change to its end.
      </ui-notice>
      <ui-notice v-if="report.transfers.partitions_moving">
        An earlier change is still moving partitions. These numbers are in addition to it.
      </ui-notice>
      <ui-table v-else label="Replicas by node" class="transfer-list border rounded text-nowrap">
        <thead><tr><th>Node</th><th class="num">Replicas now</th><th colspan="2">Afterwards</th><th class="num">Receives</th></tr></thead>
        <tbody>
          <tr v-for="row in rows" :key="row.name">
            <th scope="row">{{ row.name }}</th>
            <td class="num">{{ $fmt.count(row.before) }}</td>
            <td>{{ $fmt.count(row.after) }}</td>
            <td class="w-25"><ui-meter :value="100 * row.after / most" label="Relative share"/></td>
            <td class="num">{{ $fmt.bytes(row.bytes) }}</td>
          </tr>
        </tbody>
      </ui-table>
    </div>`,
};
