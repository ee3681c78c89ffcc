import { time } from '../format.js';
import { theme, themeColor } from '../theme.js';

/** Returns at most about six ticks, on round minutes. */
function minuteTicks({ min, max }) {
  const step = [60e3, 120e3, 300e3].find((ms) => (max - min) / ms <= 6) ?? 600e3;
  const ticks = [];
  for (let value = Math.ceil(min / step) * step; value <= max; value += step) ticks.push({ value });
  return ticks;
}

function chartOptions(range, format) {
  const ticks = { color: themeColor('--muted'), font: { family: getComputedStyle(document.body).fontFamily } };
  const callbacks = {
    title: ([item]) => item && time(item.raw.x),
    label: (item) => ` ${item.dataset.label}: ${format(item.raw.y)}`,
  };
  return {
    animation: false,
    maintainAspectRatio: false,
    interaction: { mode: 'index', intersect: false },
    plugins: { legend: { display: false }, tooltip: { callbacks } },
    scales: {
      x: {
        type: 'linear',
        ...range,
        grid: { display: false, drawBorder: false },
        afterBuildTicks: (axis) => { axis.ticks = minuteTicks(range); },
        ticks: { ...ticks, maxRotation: 0, callback: (value) => time(value).slice(0, 5) },
      },
      y: {
        min: 0,
        suggestedMax: 1,
        grid: { color: themeColor('--border'), drawBorder: false, drawTicks: false },
        ticks: { ...ticks, maxTicksLimit: 5, padding: 8, callback: format },
      },
    },
  };
}

function dataset({ label, color, data }, fill) {
  return {
    label,
    data,
    fill,
    borderColor: themeColor(color),
    backgroundColor: `${themeColor(color)}20`,
    borderWidth: 1.75,
    borderJoinStyle: 'round',
    // A point without neighbours is not part of any line, so it needs a marker.
    pointRadius: data.map((_, at) => (data[at - 1]?.y == null && data[at + 1]?.y == null ? 2 : 0)),
  };
}

/** A line chart. Each series is `{label, color, data}`, where `color` names a CSS variable. */
export default {
  props: { title: String, series: Array, range: Object, format: Function },
  mounted() {
    this.chart = new Chart(this.$refs.canvas, { type: 'line', options: chartOptions(this.range, this.format) });
    this.$watch(() => [this.series, theme.name], this.draw, { immediate: true });
  },
  beforeDestroy() {
    this.chart.destroy();
  },
  methods: {
    draw() {
      this.chart.options = chartOptions(this.range, this.format);
      this.chart.data.datasets = this.series.map((each) => dataset(each, this.series.length === 1));
      this.chart.update();
    },
    latest({ data }) {
      return this.format(data.at(-1)?.y);
    },
  },
  template: `
    <ui-card :title="title">
      <template #actions>
        <ul class="legend">
          <li v-for="each in series">
            <span class="swatch" :style="{ color: 'var(' + each.color + ')' }"></span>{{ each.label }}
            <strong>{{ latest(each) }}</strong>
          </li>
        </ul>
      </template>
      <div class="time-chart"><canvas ref="canvas" role="img" :aria-label="title + ' over time'"></canvas></div>
    </ui-card>`,
};
