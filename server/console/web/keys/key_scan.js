import { batch, command, CommandError } from '../api.js';

const PAGE_KEYS = 50;
const COUNT_MIN = 200;
const COUNT_MAX = 5000;
const PATIENCE_MS = 2000;
const NAME_BYTES = 8192;

/** Iterates over the matching keys of a database, a page at a time. */
export class KeyScan {
  #db;
  #filter;
  #cursor = null;
  #count = COUNT_MIN;
  #found = new Set(); // SCAN may return a key twice.
  #rows = [];
  #cancelled = false;

  constructor({ db, pattern, type, siblingsOnly }) {
    this.#db = db;
    this.#filter = ['MATCH', pattern, ...(type ? ['TYPE', type] : []), ...(siblingsOnly ? ['SIBLINGS'] : [])];
  }

  cancel() {
    this.#cancelled = true;
  }

  /**
   * Returns `{rows, complete}`, with a row `{name, type, ttlMs}` for each key so far. It pauses after
   * PATIENCE_MS, so that a pattern with few matches does not scan a large cluster unasked.
   */
  async more() {
    this.#count = COUNT_MIN;
    const wanted = this.#rows.length + PAGE_KEYS;
    const deadline = performance.now() + PATIENCE_MS;
    while (this.#cursor !== '0' && this.#found.size < wanted && performance.now() < deadline && !this.#cancelled) {
      await this.#step();
    }
    this.#rows = this.#rows.concat(await this.#describe([...this.#found].slice(this.#rows.length, wanted)));
    const complete = this.#cursor === '0' && this.#rows.length === this.#found.size;
    return { rows: this.#rows, complete };
  }

  async #step() {
    const [cursor, names] = await command(['SCAN', this.#cursor ?? 0, ...this.#filter, 'COUNT', this.#count],
      { db: this.#db, clip: NAME_BYTES });
    this.#cursor = cursor;
    this.#count = names.length < PAGE_KEYS / 2 ? Math.min(this.#count * 4, COUNT_MAX) : this.#count;
    names.forEach((name) => this.#found.add(name));
  }

  // A key whose type or TTL cannot be read is listed without it. Opening the key shows the error.
  async #describe(names) {
    const rows = names.map((name) => ({ name, type: null, ttlMs: null }));
    const named = rows.filter(({ name }) => !name.head);
    const replies = await batch(named.flatMap(({ name }) => [['TYPE', name], ['PTTL', name]]), { db: this.#db });
    const known = replies.map((reply) => (reply instanceof CommandError ? null : reply));
    named.forEach((row, index) => Object.assign(row, { type: known[2 * index], ttlMs: known[2 * index + 1] }));
    const order = new Intl.Collator('en', { numeric: true });
    return rows.sort((a, b) => order.compare(a.name.head ?? a.name, b.name.head ?? b.name));
  }
}
