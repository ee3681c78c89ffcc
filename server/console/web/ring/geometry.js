// The geometry of the ring drawing. The origin is the centre, and angles are in turns, clockwise
// from the top.

export const OUTER_RADIUS = 272;
export const INNER_RADIUS = 218;
const BAND_GAP = 2;
const SEPARATE_CELLS_MAX = 512; // With more partitions, the gaps between cells would hide the cells.

/** Returns `[x, y]`, which converts to a string as SVG expects. */
export function point(turn, radius) {
  const angle = 2 * Math.PI * turn;
  return [Math.sin(angle), -Math.cos(angle)].map((unit) => Math.round(unit * radius * 100) / 100);
}

/** Returns the partition that is drawn in the direction of a point. */
export function partitionAt(x, y, count) {
  return Math.floor(((Math.atan2(x, -y) / (2 * Math.PI) + 1) % 1) * count);
}

/** Returns the path of a partition's sector between two radii. */
export function cell(index, count, inner, outer) {
  const gap = count > SEPARATE_CELLS_MAX ? 0 : 0.0003;
  const [from, to] = [index / count + gap, (index + 1) / count - gap];
  return `M${point(from, outer)}A${outer},${outer} 0 0 1 ${point(to, outer)}`
    + `L${point(to, inner)}A${inner},${inner} 0 0 0 ${point(from, inner)}Z`;
}

/**
 * Returns a Map from each node's name to the paths `{replicas, arriving, leaders}`. Joining a node's
 * cells into one path keeps the document small, even with 16,384 partitions.
 *
 * If `bandOwners` lists names, each of these nodes has a band of its own. If it is null, the bands
 * follow each partition's preference list.
 */
export function pathsByNode(partitions, bandOwners) {
  const count = partitions.length;
  const bands = bandOwners?.length
    ?? partitions.reduce((most, { replicas, arriving }) => Math.max(most, replicas.length + arriving.length), 1);
  const width = (OUTER_RADIUS - INNER_RADIUS + BAND_GAP) / bands;
  const paths = new Map();
  const pathsOf = (name) => paths.get(name) ?? paths.set(name, { replicas: '', arriving: '', leaders: '' }).get(name);
  partitions.forEach(({ replicas, arriving, leader }, index) => {
    const holders = [...replicas, ...arriving];
    (bandOwners ?? holders).forEach((name, band) => {
      if (!holders.includes(name)) return;
      const outer = OUTER_RADIUS - band * width;
      const inner = outer - width + BAND_GAP;
      pathsOf(name)[replicas.includes(name) ? 'replicas' : 'arriving'] += cell(index, count, inner, outer);
      if (name === leader) pathsOf(name).leaders += `M${point((index + 0.5) / count, (inner + outer) / 2)}h0`;
    });
  });
  return paths;
}

/** Returns the path that marks the partitions without a quorum. */
export function unavailablePath(partitions) {
  const mark = (index) => cell(index, partitions.length, OUTER_RADIUS + 4, OUTER_RADIUS + 9);
  return partitions.map(({ available }, index) => (available ? '' : mark(index))).join('');
}

/** Returns a curve between two points that bends towards the centre. */
export function chord(from, to) {
  return `M${from}Q${from.map((value, axis) => (value + to[axis]) / 6)} ${to}`;
}
