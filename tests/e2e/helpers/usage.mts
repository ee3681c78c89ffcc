// The type declarations must accept this file.
import { Cluster, Redis } from 'ioredis';
import { UnconfirmedWrite, Versions } from 'kindred-versions';

const lists = new Versions<string[]>([new Redis()], { merge: (all) => all.flat(), encode: JSON.stringify, decode: JSON.parse });
const blobs = new Versions<Buffer>(new Cluster([]), { buffers: true, merge: (all) => all[0], writeOptions: ['EX', 60] });
(await blobs.get(Buffer.from('key'), { field: 'field' })).readUInt8();
await lists.update('key', async (items) => [...items, 'item'])
  .catch((error) => (error instanceof UnconfirmedWrite ? lists.resume(error) : Promise.reject(error)));
// @ts-expect-error A change must return the type of the value.
await lists.update('key', () => 1);
// @ts-expect-error The merge function is required.
new Versions(new Redis(), {});
