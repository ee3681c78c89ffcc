import { totalHints } from '../cluster.js';
import { duration } from '../format.js';
import { link } from '../router.js';
import DatacenterTable from './datacenter_table.js';
import EventList from './event_list.js';
import TrafficCharts from './traffic_charts.js';

/** Shows the server's diagnoses, the main numbers, and the recent traffic and events. */
export default {
  components: { DatacenterTable, EventList, TrafficCharts },
  props: { report: Object },
  computed: {
    hints: ({ report }) => totalHints(report),
    hintTargets: ({ report }) => report.nodes.filter((node) => node.hints_waiting).map((node) => node.name),
    backupAge({ report: { backup } }) {
      if (backup.age_s === null) return 'Never';
      return `${duration(backup.age_s * 1000).split(' ', 2).join(' ')} ago`;
    },
    backupNote({ report: { backup } }) {
      if (backup.running) return 'A backup is running';
      if (backup.error) return 'The last attempt failed';
      return backup.interval_s ? `Every ${duration(backup.interval_s * 1000)}` : 'None is scheduled';
    },
  },
  methods: {
    link,
    firstMember(problem) {
      return problem.nodes.find((name) => this.report.nodes.some((node) => node.name === name));
    },
  },
  template: `
    <div class="stack">
      <ui-card flush>
        <div class="health-summary" :data-tone="report.severity" role="status">
          <ui-icon :name="report.severity"/><h2>{{ report.summary }}</h2>
        </div>
        <article v-for="problem in report.problems" :key="problem.code" class="problem">
          <div class="spread">
            <h3><ui-badge :tone="problem.severity">{{ problem.severity }}</ui-badge> <ui-prose :text="problem.title"/></h3>
            <a v-if="firstMember(problem)" :href="link('ring', { node: firstMember(problem) })">Show in the ring</a>
          </div>
          <dl class="row gy-2 my-0">
            <div class="col-md-6"><dt>Effect on clients</dt><dd><ui-prose :text="problem.effect"/></dd></div>
            <div class="col-md-6"><dt>What to do</dt><dd><ui-prose :text="problem.remedy"/></dd></div>
            <div v-if="problem.consequences.length" class="col-12">
              <dt>Consequences</dt>
              <dd v-for="result in problem.consequences" :key="result.code">
                <details><summary>{{ result.title }}</summary><ui-prose :text="result.effect"/></details>
              </dd>
            </div>
          </dl>
        </article>
      </ui-card>
      <ui-card v-if="report.member" aria-label="Main numbers">
        <div class="row row-cols-2 row-cols-sm-3 row-cols-xl-6 main-numbers">
          <ui-stat label="Nodes up" :value="report.nodes_up + ' of ' + report.nodes.length"
                   :data-tone="report.nodes_up < report.nodes.length && 'critical'">
            N={{ report.replicas }}, R={{ report.read_quorum }}, W={{ report.write_quorum }}
          </ui-stat>
          <ui-stat label="Requests per second" :value="$fmt.compact(report.requests_per_s)"
                   :note="$fmt.plural(report.errors_per_s, 'error') + ' per second'"/>
          <ui-stat label="Latency, p99" :value="$fmt.micros(report.p99_us)"
                   :note="report.p50_us === null ? 'No recent requests' : 'Median ' + $fmt.micros(report.p50_us)"/>
          <ui-stat label="Keys, estimated" :value="$fmt.compact(report.keys)" note="0 with siblings">
            <a v-if="report.keys_with_siblings" :href="link('keys', { siblings: 'yes' })">{{ $fmt.count(report.keys_with_siblings) }} with siblings</a>
          </ui-stat>
          <ui-stat label="Hints waiting" :value="$fmt.count(hints)" :data-tone="hints > 0 && 'warning'" note="Nothing to deliver">
            <a v-if="hints" href="#ring">For {{ $fmt.names(hintTargets) }}</a>
          </ui-stat>
          <ui-stat label="Last backup" :value="backupAge" :note="backupNote"/>
        </div>
      </ui-card>
      <datacenter-table v-if="report.datacenters?.length" :sites="report.datacenters"/>
      <traffic-charts v-if="report.member"/>
      <event-list v-if="report.member"/>
    </div>`,
};
