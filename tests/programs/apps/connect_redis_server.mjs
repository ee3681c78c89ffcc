// Replaces the module that starts redis-server in the connect-redis test suite.
export const port = new URL(process.env.REDIS_URL).port;
export async function connect() {}
export async function disconnect() {}
