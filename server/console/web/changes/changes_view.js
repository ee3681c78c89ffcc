import { command } from '../api.js';
import { cluster } from '../cluster.js';
import TransferProgress from '../ring/transfer_progress.js';
import ChangeForm from './change_form.js';
import PlanReview from './plan_review.js';

const STEPS = ['Plan', 'Review', 'Commit', 'Progress'];

/**
 * Stages, reviews and commits membership changes. The cluster stores the plan and the progress, so
 * this view also shows changes that were made elsewhere.
 */
export default {
  components: { ChangeForm, PlanReview, TransferProgress },
  props: { report: Object },
  data: () => ({
    plan: null,
    planRequests: 0,
    errors: { stage: null, plan: null, decide: null },
    busy: false,
    confirming: false,
    watched: null, // The change whose progress is shown, as {epoch, changes, ended}.
  }),
  computed: {
    steps: () => STEPS,
    step({ plan, confirming, watched }) {
      if (plan) return STEPS.indexOf(confirming ? 'Commit' : 'Review');
      return STEPS.indexOf(watched ? 'Progress' : 'Plan');
    },
    finished: ({ report, watched }) => watched !== null && report.epoch >= watched.epoch && !report.transfers.active,
    /** The plan is expensive to compute, so it is fetched only when this value changes. */
    planVersion: ({ report, plan }) => (plan || report.staged.length ? JSON.stringify([report.epoch, report.staged, cluster.silent]) : ''),
    planText: ({ plan }) => JSON.stringify(plan?.changes),
  },
  watch: {
    planVersion: 'loadPlan',
    planText() {
      this.confirming = false;
    },
    'report.transfers.active': {
      immediate: true,
      handler(active) {
        if (active && (!this.watched || this.watched.ended)) this.watched = { epoch: this.report.epoch, changes: [] };
      },
    },
    finished(finished) {
      if (finished) this.watched.ended = true;
    },
  },
  created() {
    if (this.planVersion) this.loadPlan();
  },
  methods: {
    async loadPlan() {
      const request = ++this.planRequests;
      const [plan, error] = await command(['RING', 'PLAN']).then(([reply]) => [reply ?? null, null], (failure) => [null, failure]);
      if (request !== this.planRequests) return;
      this.plan = Object.freeze(plan);
      this.errors.plan = error;
    },
    /** Runs an action that alters the plan, and returns whether it succeeded. A failure is shown as `errors[kind]`. */
    async act(kind, action) {
      this.busy = true;
      Object.assign(this.errors, { stage: null, decide: null });
      try {
        await action();
        await this.loadPlan();
        (this.plan || !this.watched ? this.$refs.review : this.$refs.progress)?.$el.focus();
      } catch (error) {
        this.errors[kind] = error;
      }
      this.busy = false;
      return this.errors[kind] === null;
    },
    stage(args) {
      if (this.finished) this.watched = null;
      return this.act('stage', () => command(args));
    },
    discard() {
      return this.act('decide', () => command(['RING', 'CLEAR']));
    },
    async confirm() {
      this.confirming = true;
      await this.$nextTick();
      this.$refs.confirmation.focus();
    },
    commit() {
      const reviewed = this.planText;
      return this.act('decide', async () => {
        const [current] = await command(['RING', 'PLAN']);
        if (JSON.stringify(current?.changes) !== reviewed) {
          throw new Error('Someone else has changed the plan, so it was not committed. Review it again.');
        }
        this.watched = { epoch: await command(['RING', 'COMMIT']), changes: current.changes };
      });
    },
  },
  template: `
    <ui-card v-if="!report.member">
      <ui-empty title="This node is not a member of a cluster yet.">To add it, open this view on a member.</ui-empty>
    </ui-card>
    <div v-else class="stack">
      <ol class="steps" aria-label="Steps">
        <li v-for="(name, index) in steps" :class="{ reached: index <= step }" :aria-current="index === step && 'step'">{{ name }}</li>
      </ol>
      <ui-card v-if="watched" ref="progress" title="Progress" tabindex="-1">
        <template #actions><a href="#ring">Show in the ring</a></template>
        <ul v-if="watched.changes.length" class="change-list mb-3"><li v-for="change in watched.changes">{{ change }}</li></ul>
        <ui-notice v-if="finished" tone="ok">
          <strong>{{ watched.changes.length ? 'The change is complete.' : 'The transfers are complete.' }}</strong>
          The cluster has {{ $fmt.plural(report.nodes.length, 'node') }}.
        </ui-notice>
        <transfer-progress v-else-if="report.transfers.active" :transfers="report.transfers"/>
        <div v-else>The change is committed, and the transfers are starting…</div>
      </ui-card>
      <div class="row g-3">
        <div class="col-lg-5">
          <ui-card title="Plan" subtitle="Add one or more changes. No data moves until you commit.">
            <change-form :report="report" :busy="busy" :stage="stage"/>
            <ui-error :error="errors.stage" class="mt-3"/>
          </ui-card>
        </div>
        <div class="col-lg-7">
          <ui-card ref="review" title="Review" subtitle="All operators of this cluster share one plan." class="h-100" tabindex="-1">
            <div class="stack">
              <plan-review v-if="plan" :plan="plan" :report="report"/>
              <ul v-else-if="errors.plan" class="change-list"><li v-for="change in report.staged">{{ change }}</li></ul>
              <ui-empty v-else title="No changes are planned." class="py-5">Add a change to see which data it would move.</ui-empty>
              <ui-error :error="errors.decide || errors.plan"/>
              <div v-if="confirming" key="confirmation" ref="confirmation" tabindex="-1" @keydown.esc="confirming = false">
                <p class="py-2"><strong>Commit this plan?</strong> Data starts to move at once, and the change cannot be cancelled.</p>
                <button class="btn btn-primary me-1" :disabled="busy" @click="commit">Commit now</button>
                <button class="btn btn-outline-secondary" :disabled="busy" @click="confirming = false">Back</button>
              </div>
              <div v-else-if="plan || errors.plan">
                <button class="btn btn-primary me-1" :disabled="busy || !plan" @click="confirm">Commit plan</button>
                <button class="btn btn-outline-danger" :disabled="busy" @click="discard">Discard plan</button>
              </div>
            </div>
          </ui-card>
        </div>
      </div>
    </div>`,
};
