import { batch, command, CommandError } from '../api.js';
import { hasSiblings } from './versions.js';

const PAGE_KEYS = 50;
const COUNT_MIN = 200;
const COUNT_MAX = 5000;
const PATIENCE_MS = 2000;
const NAME_BYTES = 8192;
const DESCRIPTION_BYTES = 64;

/** Iterates over the matching keys of a database, a page at a time. */
export class KeyScan {
  #db;
  #filter;
  #siblingsOnly;
  #candidates = []; // These keys have yet to be checked for siblings.
  #checked = 0;
  #unreadable = 0;
  #cursor = null;
  #count = COUNT_MIN;
  #found = new Set(); // SCAN may return a key twice.
  #rows = [];
  #cancelled = false;

  constructor({ db, pattern, type, siblingsOnly }) {
    this.#db = db;
    this.#siblingsOnly = siblingsOnly;
    this.#filter = ['MATCH', pattern, ...(type ? ['TYPE', type] : [])];
  }

  cancel() {
    this.#cancelled = true;
  }

  /**
   * Returns `{rows, complete}`, with a row `{name, type, ttlMs}` for each key so far. It pauses after
   * PATIENCE_MS, so that a pattern with few matches does not scan a large cluster unasked. A search for
   * siblings also returns how many keys it has `checked`, and how many were `unreadable`.
   */
  async more() {
    this.#count = COUNT_MIN;
    const wanted = this.#rows.length + PAGE_KEYS;
    const deadline = performance.now() + PATIENCE_MS;
    while (!this.#isAtEnd() && this.#found.size < wanted && performance.now() < deadline && !this.#cancelled) {
      await (this.#candidates.length ? this.#checkCandidates() : this.#step());
    }
    this.#rows = this.#rows.concat(await this.#describe([...this.#found].slice(this.#rows.length, wanted)));
    const complete = this.#isAtEnd() && this.#rows.length === this.#found.size;
    return { rows: this.#rows, complete, checked: this.#checked, unreadable: this.#unreadable };
  }

  #isAtEnd() {
    return this.#cursor === '0' && this.#candidates.length === 0;
  }

  async #step() {
    const [cursor, names] = await command(['SCAN', this.#cursor ?? 0, ...this.#filter, 'COUNT', this.#count],
      { db: this.#db, clip: NAME_BYTES });
    this.#cursor = cursor;
    this.#count = names.length < PAGE_KEYS / 2 ? Math.min(this.#count * 4, COUNT_MAX) : this.#count;
    if (this.#siblingsOnly) this.#candidates = names;
    else names.forEach((name) => this.#found.add(name));
  }

  // Each key costs a quorum read, so the batches are small.
  async #checkCandidates() {
    const names = this.#candidates.slice(0, PAGE_KEYS).filter((name) => !name.head);
    const replies = await batch(names.map((name) => ['DINSPECT', name, 'RANGE', 0, 0]), { db: this.#db, clip: DESCRIPTION_BYTES });
    const errors = replies.filter((reply) => reply instanceof CommandError);
    const refusal = errors.find(({ code }) => code === 'NOPERM');
    if (refusal) throw refusal;
    const checked = replies.length - errors.length;
    this.#checked += checked;
    this.#unreadable += this.#candidates.splice(0, PAGE_KEYS).length - checked;
    replies.forEach((reply, index) => {
      if (!errors.includes(reply) && hasSiblings(reply)) this.#found.add(names[index]);
    });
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
