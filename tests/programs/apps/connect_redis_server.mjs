// Stands where the suite of connect-redis looks for the code that starts its redis-server.
export const port = new URL(process.env.REDIS_URL).port;
export async function connect() {}
export async function disconnect() {}
