// The client for the console's HTTP API, which docs/design/tools.md describes.
//
// Redis strings are arbitrary bytes. This module represents all of them as JavaScript strings: if a
// string is not valid UTF-8, each byte from 0x80 up becomes a lone surrogate from U+DC80 up, as in
// Python's PEP 383. A string from a reply can therefore be passed to a command unchanged.

const TOKEN_KEY = 'kindred-token';
const TIMEOUT_MS = 35000;
const ESCAPE_BASE = 0xdc00;
const ESCAPED_BYTE = /[\udc80-\udcff]/u;

/** An error reply to a command. `code` is its first word, such as "NOPERM". */
export class CommandError extends Error {
  constructor(message) {
    super(message);
    this.code = message.split(' ', 1)[0];
  }
}

/** A failed request. `status` is the HTTP status, or 0 if the node did not answer. */
export class RequestError extends Error {
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** Returns whether a string stands for bytes that are not valid UTF-8. */
export function isBinary(text) {
  return ESCAPED_BYTE.test(text);
}

/** Returns the bytes that a string stands for, as a Uint8Array. */
export function toBytes(text) {
  const encoder = new TextEncoder();
  if (!isBinary(text)) return encoder.encode(text);
  return Uint8Array.from([...text].flatMap(
    (char) => (isBinary(char) ? char.charCodeAt(0) - ESCAPE_BASE : [...encoder.encode(char)])));
}

/** The inverse of toBytes(). */
export function fromBytes(bytes) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return Array.from(bytes, (byte) => String.fromCharCode(byte < 0x80 ? byte : ESCAPE_BASE + byte)).join('');
  }
}

function encodeArgument(argument) {
  const text = argument instanceof Uint8Array ? fromBytes(argument) : String(argument);
  if (!isBinary(text)) return text;
  return { $base64: btoa(Array.from(toBytes(text), (byte) => String.fromCharCode(byte)).join('')) };
}

function decodeReply(value) {
  if (value === null || typeof value !== 'object') return value;
  if (Array.isArray(value)) return value.map(decodeReply);
  if ('$base64' in value) return fromBytes(Uint8Array.from(atob(value.$base64), (char) => char.charCodeAt(0)));
  if ('$error' in value) return new CommandError(decodeReply(value.$error));
  if ('$integer' in value) return BigInt(value.$integer);
  if ('$double' in value) return Number(value.$double.replace('inf', 'Infinity'));
  return Object.fromEntries(decodeReply(value.$map ?? Object.entries(value)));
}

let loginRequired = () => {};

/** Sets the function to call when a command fails because the user must log in again. */
export function onLoginRequired(callback) {
  loginRequired = callback;
}

async function post(path, body, timeoutMs = TIMEOUT_MS) {
  const token = sessionStorage.getItem(TOKEN_KEY);
  let response, text;
  try {
    response = await fetch(`api/${path}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', ...(token && { 'X-Kindred-Token': token }) },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(timeoutMs),
    });
    text = await response.text();
  } catch {
    throw new RequestError('The node that serves this page does not answer.', 0);
  }
  if (response.ok) return JSON.parse(text);
  // A late answer to a request from before the current login must not end that login.
  if (response.status === 401 && path === 'commands' && token === sessionStorage.getItem(TOKEN_KEY)) {
    sessionStorage.removeItem(TOKEN_KEY);
    loginRequired();
  }
  throw new RequestError(text.trim(), response.status);
}

/**
 * Returns `{user, loggedIn}`. `user` is null if a login is required. `loggedIn` is false if the
 * console acts as the default user without a login.
 */
export async function session() {
  const { user, logged_in: loggedIn } = await post('session', {});
  if (!loggedIn) sessionStorage.removeItem(TOKEN_KEY);
  return { user, loggedIn };
}

/** Returns the number of databases that the node offers. */
export async function databaseCount() {
  return (await post('session', {})).databases ?? 1;
}

/** Logs in and returns the new session(). Throws a RequestError if the node refuses. */
export async function login(user, password) {
  const answer = await post('login', { user: user || 'default', password });
  sessionStorage.setItem(TOKEN_KEY, answer.token);
  return { user: answer.user, loggedIn: true };
}

/** Logs out and returns the new session(). The tab forgets its login even if the node is down. */
export async function logout() {
  const request = post('logout', {});
  sessionStorage.removeItem(TOKEN_KEY);
  await request;
  return session();
}

/**
 * Runs commands, each an array of arguments, in order on one connection, and returns their replies.
 * The reply to a command that failed is a CommandError. Throws a RequestError if the request fails.
 * With `clip`, a string of more bytes than that is returned as `{head, length}`. With `expect`, the
 * later commands run only if the first ones get these replies.
 */
export async function batch(commands, { db = 0, clip, expect, timeoutMs } = {}) {
  if (commands.length === 0) return [];
  const body = { db, clip, expect, commands: commands.map((args) => args.map(encodeArgument)) };
  return decodeReply((await post('commands', body, timeoutMs)).replies);
}

/**
 * Runs `writes` in one transaction, provided that the command `query` still gets `reply`, which is an
 * integer or an array of integers. The query's first argument is the key to watch. Returns false if
 * that key has changed, and throws a CommandError or a RequestError.
 */
export async function transactionIf(query, reply, writes, { db }) {
  const expect = ['OK', Array.isArray(reply) ? reply.map(String) : String(reply), 'OK'];
  const replies = await batch([['WATCH', query[1]], query, ['MULTI'], ...writes, ['EXEC']], { db, expect });
  const error = replies.flat().find((each) => each instanceof CommandError);
  if (error && error.code !== 'CHANGED') throw error;
  return !error && replies.at(-1) !== null;
}

/** Runs one command and returns its reply. Throws a CommandError or a RequestError. */
export async function command(args, options) {
  const [reply] = await batch([args], options);
  if (reply instanceof CommandError) throw reply;
  return reply;
}
