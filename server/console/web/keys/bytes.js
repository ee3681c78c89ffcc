// Turns keys and values, which are arbitrary bytes, into text that shows every one of them.
import { fromBytes, isBinary, toBytes } from '../api.js';

/** A UTF-8 character continues for at most this many bytes after its first. */
export const CONTINUATION_BYTES = 3;

// Control characters, bytes that are not UTF-8, and characters that hide or reorder text. The
// joiners U+200C and U+200D are part of ordinary words and emoji.
const UNPRINTABLE = /(?![\u200c\u200d])[\p{Cc}\p{Cs}\p{Cf}\p{Zl}\p{Zp}]/gu;
const ESCAPES = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\', '"': '\\"' };

const hex = (number, digits = 2) => number.toString(16).padStart(digits, '0');
const escapeChar = (char) => ESCAPES[char] ?? Array.from(toBytes(char), (byte) => `\\x${hex(byte)}`).join('');

/** Returns whether a text area can show the text and return it unchanged. */
export const isPlainText = (text) => text.replace(/[\n\t]/g, '').search(UNPRINTABLE) < 0;

/** Writes backslashes and unprintable characters as redis-cli does. */
export const escapeBytes = (text) => text.replaceAll('\\', escapeChar).replace(UNPRINTABLE, escapeChar);

/** The inverse of escapeBytes(). Throws an Error if a backslash starts no known sequence. */
export function unescapeBytes(text) {
  const bytesOf = (sequence) => {
    if (sequence.length === 4) return parseInt(sequence.slice(2), 16);
    const char = Object.keys(ESCAPES).find((each) => ESCAPES[each] === sequence);
    if (!char) throw new Error(`${sequence} is not an escape sequence. Write a byte as \\xff, and a backslash as \\\\.`);
    return char.charCodeAt(0);
  };
  const parts = text.split(/(\\x[0-9a-fA-F]{2}|\\.?)/);
  return fromBytes(Uint8Array.from(parts.flatMap((part, index) => (index % 2 ? bytesOf(part) : [...toBytes(part)]))));
}

export const quote = (text) => `"${escapeBytes(text).replaceAll('"', escapeChar)}"`;

/** Returns the text on one line, quoted if it could otherwise be mistaken for different bytes. */
export const oneLine = (text) => (text.search(UNPRINTABLE) >= 0 || /^$|^["\s]|\s$/.test(text) ? quote(text) : text);

/**
 * Returns a page of `length` bytes from `text`, which has up to CONTINUATION_BYTES more. In UTF-8
 * text, a character that spans two pages belongs to the first.
 */
export function wholeCharacters(text, length, isFirstPage = true) {
  const bytes = toBytes(text);
  const boundary = (from) => {
    let at = from;
    while (at < from + CONTINUATION_BYTES && (bytes[at] & 0xc0) === 0x80) at += 1;
    return at;
  };
  const page = fromBytes(bytes.subarray(isFirstPage ? 0 : boundary(0), boundary(length)));
  return isBinary(page) ? fromBytes(bytes.subarray(0, length)) : page;
}

/** Formats bytes like `hexdump -C`. `offset` is the position of the first byte. */
export function hexDump(bytes, offset) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = [...bytes.subarray(at, at + 16)];
    const ascii = String.fromCharCode(...row).replace(/[^ -~]/g, '.');
    lines.push(`${hex(offset + at, 8)}  ${row.map((byte) => hex(byte)).join(' ').padEnd(47)}  ${ascii}`);
  }
  return lines.join('\n');
}

/**
 * Indents a JSON document, or returns null for other text. It keeps the original tokens, because
 * JSON.stringify() would round large numbers and drop repeated names.
 */
export function indentJson(text) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const newline = (change) => `\n${'  '.repeat(Math.min(depth += change, 32))}`;
  return text.replace(/"(?:\\.|[^"\\])*"|\[\]|\{\}|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') return token + newline(1);
    if (token === '}' || token === ']') return newline(-1) + token;
    if (token === ',') return token + newline(0);
    return token === ':' ? ': ' : token.trim();
  });
}
