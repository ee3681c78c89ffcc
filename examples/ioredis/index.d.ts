type Data = string | Buffer;

/** A Redis or Cluster of ioredis. */
export interface Client {
  options: { keyPrefix?: Data };
  callBuffer(command: string, ...args: (Data | number)[]): Promise<unknown>;
}

export type Options<T> = {
  /**
   * Turns the siblings, of which a missing key has none, into one value. The result must not depend on their order,
   * on duplicates, or on a sibling that another one already includes.
   */
  merge(siblings: T[]): T | Promise<T>;
  /** Goes between the client's keyPrefix and each key. */
  prefix?: Data;
  encode?(value: T): Data;
  /** How often each command is tried. The default is 20. */
  attempts?: number;
  /** Further arguments of DGET, such as ['R', 3]. */
  readOptions?: readonly (string | number)[];
  /** Further arguments of DPUT, such as ['EX', 60]. */
  writeOptions?: readonly (string | number)[];
} & ({ buffers?: false; decode?(data: string): T } | { buffers: true; decode?(data: Buffer): T });

/** A write that may have taken effect. */
export class UnconfirmedWrite extends Error {
  private constructor();
  readonly cause: Error;
  readonly write: { key: Buffer; field?: Data; context: Buffer; data: Buffer };
}

/** Versioned values behind a client, or behind a list of clients to try in turn. */
export class Versions<T = string> {
  constructor(clients: Client | readonly Client[], options: Options<T>);
  /** Returns the merged value, and writes nothing. */
  get(key: Data, options?: { field?: Data }): Promise<T>;
  /** Calls `change` once with the merged value, and writes and returns its result. */
  update(key: Data, change: (value: T) => T | Promise<T>, options?: { field?: Data }): Promise<T>;
  /** Completes an UnconfirmedWrite, or throws another. */
  resume(error: UnconfirmedWrite): Promise<void>;
}
