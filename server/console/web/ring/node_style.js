import { isDown } from '../cluster.js';

const SERIES_COLORS = 8;

/** Returns the CSS colour of the report's node at `index`. Colours repeat in a large cluster. */
export function nodeColor(node, index) {
  return isDown(node) ? 'var(--down)' : `var(--series-${index % SERIES_COLORS})`;
}

/** Returns the tone of the badge that shows a node's state. */
export function stateTone(node) {
  if (isDown(node)) return 'critical';
  return node.state === 'up' ? 'ok' : 'info';
}
