/** Shows how far each data centre is behind the writes of the others. */
export default {
  props: { sites: Array },
  methods: {
    state(site) {
      if (site.nodes_up === 0) return { tone: 'critical', text: 'unreachable' };
      if (site.lag_ms === null) return { tone: 'warning', text: 'cut off' };
      return site.repair_pending ? { tone: 'warning', text: 'catching up' } : { tone: 'ok', text: 'in sync' };
    },
  },
  template: `
    <ui-card title="Data centres" flush>
      <ui-table label="Table of data centres" class="datacenter-table">
        <thead>
          <tr>
            <th>Name</th><th>State</th><th class="num">Nodes up</th><th class="num">Round trip</th><th class="num">Lag</th>
            <th class="num">Writes waiting</th><th class="num">Hints</th><th class="num">Replicas to repair</th>
            <th class="num">Sent to it</th>
          </tr>
        </thead>
        <tbody>
          <tr v-for="site in sites" :key="site.name">
            <th scope="row">{{ site.name }} <span v-if="site.local" class="small text-muted">(local)</span></th>
            <td><ui-badge :tone="state(site).tone">{{ state(site).text }}</ui-badge></td>
            <td class="num">{{ site.nodes_up }} of {{ site.nodes }}</td>
            <td class="num">{{ $fmt.micros(site.round_trip_us) }}</td>
            <td class="num">{{ $fmt.duration(site.lag_ms) }}</td>
            <td class="num">{{ $fmt.count(site.backlog_writes) }}</td>
            <td class="num">{{ $fmt.bytes(site.backlog_bytes) }}</td>
            <td class="num">{{ $fmt.count(site.repair_pending) }}</td>
            <td class="num">{{ $fmt.bytes(site.bytes_sent) }}</td>
          </tr>
        </tbody>
      </ui-table>
    </ui-card>`,
};
