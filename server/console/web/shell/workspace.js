import ChangesView from '../changes/changes_view.js';
import { cluster, forgetCluster, isDenied, watchCluster } from '../cluster.js';
import KeysView from '../keys/keys_view.js';
import LoadView from '../load/load_view.js';
import OverviewView from '../overview/overview_view.js';
import RingView from '../ring/ring_view.js';
import { navigate, route } from '../router.js';
import { theme, toggleTheme } from '../theme.js';

// A view with `needsReport` is created once there is a report, which it receives as a property.
const VIEWS = [
  { name: 'overview', title: 'Overview', component: OverviewView, needsReport: true },
  { name: 'ring', title: 'Ring', component: RingView, needsReport: true },
  { name: 'keys', title: 'Keys', component: KeysView },
  { name: 'load', title: 'Load', component: LoadView },
  { name: 'changes', title: 'Changes', component: ChangesView, needsReport: true },
];
const HEALTH_LABELS = { ok: 'Healthy', info: 'Healthy', warning: 'Needs attention', critical: 'Critical' };

/** The navigation and the current view, for one user. Emits "login" and "logout". */
export default {
  props: { session: Object },
  data: () => ({ cluster, theme }),
  computed: {
    views: () => VIEWS,
    view: () => VIEWS.find(({ name }) => name === route.view) ?? VIEWS[0],
    report: () => cluster.report,
    denied: isDenied,
    stale: () => cluster.silent || (cluster.error !== null && !isDenied()),
    health({ report, stale }) {
      if (stale) return { tone: 'neutral', label: 'Health unknown' };
      return report && { tone: report.severity, label: HEALTH_LABELS[report.severity] };
    },
  },
  watch: {
    view() {
      this.setTitle();
      this.$refs.heading.focus();
    },
    denied(denied) {
      if (denied && !route.view) navigate('keys', {}, { replace: true });
    },
  },
  created() {
    this.setTitle();
    watchCluster();
  },
  destroyed: forgetCluster,
  methods: {
    toggleTheme,
    setTitle() {
      document.title = `${this.view.title} · Kindred`;
    },
  },
  template: `
    <div class="workspace">
      <button class="skip-link btn btn-primary visually-hidden-focusable" @click="$refs.heading.focus()">Skip to content</button>
      <nav class="sidebar" aria-label="Views">
        <div class="brand"><img src="logo.svg" alt="">Kindred</div>
        <a v-for="each in views" :href="'#' + each.name" :aria-current="each === view && 'page'">
          <ui-icon :name="each.name"/>{{ each.title }}
        </a>
        <footer v-if="report">
          Served by {{ report.node }}
          <div v-if="report.member">Cluster {{ report.cluster_id.slice(0, 8) }}</div>
        </footer>
      </nav>
      <ui-notice v-if="stale" tone="critical" class="connection-banner">
        <strong v-if="cluster.silent">The node that serves this page{{ report ? ', ' + report.node + ',' : '' }} does not answer.</strong>
        <strong v-else>{{ cluster.error.message }}</strong>
        <span v-if="report">You are seeing the state at {{ $fmt.time(report.time_ms) }}.</span>
        The page keeps trying. You can also open the admin port of any other node.
      </ui-notice>
      <main>
        <header class="page-header">
          <h1 ref="heading" tabindex="-1">{{ view.title }}</h1>
          <a v-if="health" href="#overview" aria-live="polite"><ui-badge :tone="health.tone">{{ health.label }}</ui-badge></a>
          <button class="btn btn-sm btn-link text-muted" aria-label="Dark theme" title="Switch the theme"
                  :aria-pressed="String(theme.name === 'dark')" @click="toggleTheme"><ui-icon name="theme"/></button>
          <span v-if="session.loggedIn" class="text-muted">{{ session.user }}</span>
          <button class="btn btn-sm btn-outline-secondary" @click="$emit(session.loggedIn ? 'logout' : 'login')">
            {{ session.loggedIn ? 'Log out' : 'Log in' }}
          </button>
        </header>
        <div :class="{ stale }">
          <ui-notice v-if="report && view.name !== 'overview' && ['warning', 'critical'].includes(report.severity)"
                     :tone="report.severity" class="mb-3">
            {{ report.summary }} <a href="#overview">See what to do</a>
          </ui-notice>
          <component v-if="!view.needsReport" :is="view.component"/>
          <component v-else-if="report" :is="view.component" :report="report"/>
          <ui-card v-else-if="denied">
            <ui-empty title="You do not have permission to see the cluster.">
              <p>This view needs the ACL rule <code>+ring|report</code>, which {{ session.user }} does not have.
                 Reload the page after an administrator has added it.</p>
              <a href="#keys" class="btn btn-primary">Browse your keys</a>
            </ui-empty>
          </ui-card>
          <ui-empty v-else>Waiting for the cluster's report…</ui-empty>
        </div>
      </main>
    </div>`,
};
