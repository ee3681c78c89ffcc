// Reads and replaces the versions of a `target`, which is `{db, key, field}` with an optional field.
import { batch, command, CommandError, fromBytes, toBytes, transactionIf } from '../api.js';
import { CONTINUATION_BYTES } from './bytes.js';

export const PAGE_BYTES = 16 * 1024;
/** The largest value that fits into a request in any encoding. */
export const WRITABLE_BYTES = 256 * 1024;
const REPLY_BYTES = 3 * 1024 * 1024;
const FIELD_MISSING = -2;
const OUTDATED = 'This version was replaced or has expired since you opened it. Nothing was written. Cancel and refresh to see the current value.';
const CHANGED = 'Another client changed this key just now. Nothing was written. Try again.';

const fieldOption = ({ field }) => (field == null ? [] : ['FIELD', field]);

/** Returns whether a reply of DINSPECT shows concurrent versions of the key or of its fields. */
export const hasSiblings = ({ versions, conflicts }) => versions.length > 1 || conflicts.length > 0;

function inspect(target, offset, length) {
  return command(['DINSPECT', target.key, ...fieldOption(target), 'RANGE', offset, length], { db: target.db });
}

async function readString({ db, key }, offset, length) {
  if (offset > 0) {
    return { size: await command(['STRLEN', key], { db }), value: await command(['GETRANGE', key, offset, offset + length - 1], { db }) };
  }
  const value = await command(['GET', key], { db, clip: length });
  if (value === null) return null;
  return value.head ? { size: value.length, value: value.head } : { size: toBytes(value).length, value };
}

/** Builds as much of DINSPECT's reply as a user with only Redis's commands may know. */
async function inspectWithRedisCommands(target, offset, length) {
  const [reported, ttlMs] = await batch([['TYPE', target.key], ['PTTL', target.key]], { db: target.db });
  const type = reported instanceof CommandError ? 'string' : reported;
  const version = type === 'string' ? await readString(target, offset, length) : null;
  return {
    type: type === 'string' && !version ? 'none' : type,
    ttl_ms: ttlMs > 0 ? ttlMs : null,
    summary: 'This key does not exist.',
    explanation: ['Concurrent versions are not shown, because you may not run `DINSPECT`.'],
    versions: version ? [version] : [],
    conflicts: [],
    contributions: [],
  };
}

/** Returns DINSPECT's reply with one page of each value, and the number of that `page`. */
export async function readVersions(target, page) {
  const range = [page * PAGE_BYTES, PAGE_BYTES + CONTINUATION_BYTES];
  try {
    return { ...await inspect(target, ...range), page };
  } catch (error) {
    if (error.code !== 'NOPERM' || target.field != null) throw error;
    return { ...await inspectWithRedisCommands(target, ...range), page };
  }
}

function findVersion(reply, { dot }) {
  const version = reply.versions.find((each) => each.dot === dot);
  if (version) return version;
  throw new Error(OUTDATED);
}

/** Returns the complete value of one of the versions in the reply `seen`. */
export async function wholeValue(target, seen, version) {
  const bytes = new Uint8Array(version.size);
  const length = Math.min(WRITABLE_BYTES, Math.floor(REPLY_BYTES / seen.versions.length));
  for (let offset = 0; offset < version.size; offset += length) {
    bytes.set(toBytes(findVersion(await inspect(target, offset, length), version).value), offset);
  }
  return fromBytes(bytes);
}

/** DPUT clears the TTL of a hash field, so that is set again. */
function fieldWrites({ key, field }, seen, [expiresMs], value) {
  if (expiresMs === FIELD_MISSING) throw new Error(OUTDATED);
  const write = ['DPUT', key, seen.context, value, 'FIELD', field];
  return expiresMs > 0 ? [write, ['HPEXPIREAT', key, expiresMs, 'FIELDS', 1, field]] : [write];
}

/** Returns the writes for a string of which some version has a TTL. */
function expiringWrites({ key }, seen, current, version, value) {
  const write = ['DPUT', key, seen.context, value];
  if (version.expires_ms) return [[...write, 'PXAT', version.expires_ms]];
  if (!current.default_ttl_ms) return [write];
  // DPUT applies the keyspace's default TTL, which PERSIST then removes from all versions. It must
  // not affect a version that the user has not seen, or follow a DPUT whose context is too old.
  if (!current.versions.every(({ dot }) => seen.versions.some((each) => each.dot === dot))) {
    throw new Error('Another client has written since you opened this key. Nothing was written. Cancel and refresh to see its version.');
  }
  return [['DPUT', key, current.context, value], ['PERSIST', key]];
}

/**
 * Replaces the versions in the reply `seen` with `value`, which gets the expiry time of `version`.
 * Any later version survives. A write that sets or clears a TTL runs only if the expiry time is
 * still the one that was read, so that it cannot undo another client's change.
 */
export async function replaceVersions(target, seen, version, value) {
  const { db, key, field } = target;
  const query = field == null ? ['PEXPIRETIME', key] : ['HPEXPIRETIME', key, 'FIELDS', 1, field];
  const [expiry] = await batch([query], { db });
  // Without this check, a page that was left open would bring back a deleted key.
  const current = await inspect(target, 0, 0);
  const chosen = findVersion(current, version);
  // These writes leave any TTL as it is. The members of sets have none of their own.
  if (field == null ? !current.versions.some((each) => each.expires_ms) : current.type !== 'hash') {
    await command(['DPUT', key, seen.context, value, ...(field == null ? ['KEEPTTL'] : fieldOption(target))], { db });
    return;
  }
  if (expiry instanceof CommandError) throw expiry;
  const writes = field == null ? expiringWrites(target, seen, current, chosen, value) : fieldWrites(target, seen, expiry, value);
  if (!await transactionIf(query, expiry, writes, { db })) throw new Error(CHANGED);
}
