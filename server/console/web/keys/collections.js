// How to page through each type of collection. `request(key, position, count)` returns a command, and
// `parse(reply, position, count)` returns `{rows, next}`, where `next` is null after the last page.
// Range commands ask for one extra element, which tells whether another page follows.
import { batch, command, CommandError } from '../api.js';
import { duration } from '../format.js';

export const PAGE_ELEMENTS = 50;
const ELEMENT_BYTES = 4096;

const pairs = (items) => Array.from({ length: items.length / 2 }, (_, index) => items.slice(2 * index, 2 * index + 2));

const byCursor = (name, rowsOf) => ({
  start: '0',
  request: (key, cursor, count) => [name, key, cursor, 'COUNT', count],
  parse: ([cursor, items]) => ({ rows: rowsOf(items), next: cursor === '0' ? null : cursor }),
});

const byIndex = (name, options, cellsOf) => ({
  start: 0,
  isIndexed: true,
  request: (key, first, count) => [name, key, first, first + count, ...options],
  parse: (items, first, count) => ({
    rows: items.slice(0, count).map((item, index) => [String(first + index), ...cellsOf(item)]),
    next: items.length > count ? first + count : null,
  }),
});

/** Adds a cell with the TTL to each row of a hash, unless no field on the page is known to have one. */
async function withFieldTtls(rows, { db, key }) {
  const fields = rows.map(([field]) => field).filter((field) => !field.head);
  if (fields.length === 0) return rows;
  const [ttls] = await batch([['HPTTL', key, 'FIELDS', fields.length, ...fields]], { db });
  if (ttls.code === 'NOPERM') return rows;
  if (ttls instanceof CommandError) throw ttls;
  if (ttls.every((ms) => ms < 0)) return rows;
  const texts = new Map(ttls.map((ms, index) => [fields[index], { '-1': 'Never', '-2': 'Gone' }[ms] ?? `In ${duration(ms)}`]));
  return rows.map((row) => [...row, texts.get(row[0]) ?? 'Unknown']);
}

/**
 * `field` is the column whose cells DINSPECT accepts as FIELD. A cell is a string or a list of pairs.
 * `extend(rows, target)` may fill the last column, which is hidden otherwise.
 */
export const COLLECTIONS = {
  hash: { title: 'Fields', columns: ['Field', 'Value', 'Expires'], field: 0, extend: withFieldTtls, ...byCursor('HSCAN', pairs) },
  set: { title: 'Members', columns: ['Member'], ...byCursor('SSCAN', (members) => members.map((member) => [member])) },
  list: { title: 'Elements', columns: ['Index', 'Element'], ...byIndex('LRANGE', [], (element) => [element]) },
  zset: {
    title: 'Members',
    columns: ['Rank', 'Member', 'Score'],
    field: 1,
    ...byIndex('ZRANGE', ['WITHSCORES'], ([member, score]) => [member, String(score)]),
  },
  stream: {
    title: 'Entries, newest first',
    columns: ['ID', 'Fields'],
    start: '+',
    request: (key, id, count) => ['XREVRANGE', key, id, '-', 'COUNT', count + 1],
    parse: (entries, _, count) => ({
      rows: entries.slice(0, count).map(([id, fields]) => [id, pairs(fields)]),
      next: entries[count]?.[0] ?? null,
    }),
  },
};

/** Reads the page at `position`. Stream entries can have so many fields that fewer fit into a reply. */
export async function readElements(collection, { db, key }, position, count = PAGE_ELEMENTS) {
  try {
    const { rows, next } = collection.parse(await command(collection.request(key, position, count), { db, clip: ELEMENT_BYTES }), position, count);
    return { rows: await collection.extend?.(rows, { db, key }) ?? rows, next };
  } catch (error) {
    if (error.status !== 413 || count === 1) throw error;
    return readElements(collection, { db, key }, position, Math.ceil(count / 4));
  }
}
