// Formats numbers for display. Templates use these functions as `$fmt`. An unknown value (null) is
// shown as a dash.

const orDash = (format) => (value) => (value == null ? '–' : format(Number(value)));
const INTEGER = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const SHORT = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const COMPACT = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });

function scaled(value, base, [unit, ...larger]) {
  if (value < base || larger.length === 0) return `${(value < 100 ? SHORT : INTEGER).format(value)} ${unit}`;
  return scaled(value / base, base, larger);
}

export const count = orDash(INTEGER.format);
export const compact = orDash(COMPACT.format);
export const bytes = orDash((value) => scaled(value, 1024, ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']));
export const micros = orDash((value) => scaled(value, 1000, ['µs', 'ms', 's']));
export const percent = orDash((value) => `${value < 10 ? Number(value.toFixed(1)) : Math.round(value)}%`);
export const plural = (value, noun, nouns = `${noun}s`) => `${count(value)} ${Number(value) === 1 ? noun : nouns}`;

/** Formats milliseconds in at most two units, as in "3 min 20 s". */
export const duration = orDash((ms) => {
  if (ms > 0 && ms < 1000) return `${Math.round(ms)} ms`;
  const parts = [['d', ms / 86400e3], ['h', (ms / 3600e3) % 24], ['min', (ms / 60e3) % 60], ['s', (ms / 1e3) % 60]]
    .map(([unit, value]) => (value >= 1 ? `${count(Math.floor(value))} ${unit}` : ''));
  const first = parts.findIndex(Boolean);
  return first < 0 ? '0 s' : parts.slice(first, first + 2).join(' ').trim();
});

/** These format Unix milliseconds in the browser's time zone. */
export const time = orDash((ms) => new Date(ms).toLocaleTimeString('en-GB'));
export const dateTime = orDash((ms) => new Date(ms).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'medium' }));

/** Lists the first few names, as in "a, b, c and 9 more". */
export function names(all) {
  return new Intl.ListFormat('en-GB').format(all.length > 4 ? [...all.slice(0, 3), `${all.length - 3} more`] : all);
}
