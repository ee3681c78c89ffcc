// The components that every template can use. A `tone` is "ok", "info", "warning", "critical" or
// "neutral".

const CIRCLE = 'M12 3a9 9 0 1 0 0 18a9 9 0 0 0 0-18';
const ICONS = {
  ok: `${CIRCLE}M8 12.5l3 3l5-6`,
  info: `${CIRCLE}M12 11v5M12 8v.1`,
  neutral: `${CIRCLE}M8 12h8`,
  warning: 'M12 3.5L2.5 20h19zM12 10v4M12 17v.1',
  critical: `${CIRCLE}M9 9l6 6M15 9l-6 6`,
  overview: 'M3 12h4l3-7l4 14l3-7h4',
  ring: `${CIRCLE}M12 8a4 4 0 1 0 0 8a4 4 0 0 0 0-8V3M8.5 14l-4.2 2.5M15.5 14l4.2 2.5`,
  keys: 'M8 12a4 4 0 1 0 0 8a4 4 0 0 0 0-8M11 13l9-9M17 7l3 3M14 10l2 2',
  load: 'M5 20V4M10 20V10M15 20v-6M20 20v-3',
  changes: 'M4 8h15l-4-4M20 16H5l4 4',
  theme: 'M20 14A8.5 8.5 0 1 1 10 4a7 7 0 0 0 10 10',
};

export const UiIcon = {
  props: { name: String },
  computed: { path: ({ name }) => ICONS[name] },
  template: '<svg class="ui-icon" viewBox="0 0 24 24" aria-hidden="true"><path :d="path"/></svg>',
};

/** A titled panel. With `flush`, its content has no padding. */
export const UiCard = {
  props: { title: String, subtitle: String, flush: Boolean },
  template: `
    <section class="ui-card" :aria-label="title">
      <header v-if="title || $slots.actions">
        <div><h2>{{ title }}</h2><p v-if="subtitle">{{ subtitle }}</p></div>
        <slot name="actions"/>
      </header>
      <div :class="{ 'ui-card-body': !flush }"><slot/></div>
    </section>`,
};

export const UiBadge = {
  props: { tone: { default: 'neutral' } },
  template: '<span class="ui-badge" :data-tone="tone"><slot/></span>',
};

export const UiNotice = {
  props: { tone: { default: 'info' } },
  template: `
    <div class="ui-notice" :data-tone="tone" :role="tone === 'critical' ? 'alert' : 'status'">
      <ui-icon :name="tone"/><div><slot/></div>
    </div>`,
};

/** Shows an Error, or nothing if `error` is null. */
export const UiError = {
  props: ['error'],
  template: `
    <ui-notice v-if="error && error.code === 'NOPERM'" tone="neutral">
      <strong>You do not have permission for this.</strong>
      Log in as another user, or ask an administrator for access.
      <div class="text-muted">{{ error.message }}</div>
    </ui-notice>
    <ui-notice v-else-if="error" tone="critical">{{ error.message }}</ui-notice>`,
};

export const UiEmpty = {
  props: { title: String },
  template: '<div class="ui-empty"><strong v-if="title">{{ title }}</strong><div><slot/></div></div>',
};

/** A bar for a percentage. `label` names it for screen readers. */
export const UiMeter = {
  props: { value: Number, label: String, tone: { default: 'info' } },
  computed: { percent: ({ value }) => Math.max(0, Math.min(100, value || 0)) },
  template: `
    <div class="ui-meter" :data-tone="tone" role="progressbar" :aria-label="label" :aria-valuenow="Math.round(percent)">
      <div :style="{ width: percent + '%' }"></div>
    </div>`,
};

export const UiStat = {
  props: ['label', 'value', 'note'],
  template: `
    <dl class="ui-stat">
      <dt>{{ label }}</dt><dd class="ui-stat-value">{{ value }}</dd><dd><slot>{{ note }}</slot></dd>
    </dl>`,
};

/** Shows text in which commands are enclosed in backticks. */
export const UiProse = {
  props: { text: String },
  render(element) {
    return element('span', this.text.split('`').map((part, index) => (index % 2 ? element('code', part) : part)));
  },
};

/** A table that scrolls sideways, also by keyboard, if it is wider than the screen. */
export const UiTable = {
  props: { label: String },
  template: `
    <div class="table-responsive" role="group" :aria-label="label" tabindex="0">
      <table class="table"><slot/></table>
    </div>`,
};
