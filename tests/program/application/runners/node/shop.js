// The application that the sample suites test. It never retries a command.
const { Redis } = require("ioredis");

async function withRedis(action) {
  const redis = new Redis(process.env.REDIS_URL, { lazyConnect: true, retryStrategy: null });
  // The command's promise reports the error too.
  redis.on("error", () => {});
  try {
    await redis.connect();
    return await action(redis);
  } finally {
    redis.disconnect();
  }
}

exports.open = () => withRedis((redis) => redis.set("open", "yes"));

exports.count = (key) => withRedis((redis) => redis.incr(key));

exports.total = (order) => order.items.length;

// Answers like an HTTP handler whose database is down.
exports.checkout = () => new Response(null, { status: 503 });

// No order ever comes, so the driver's timer ends the wait.
exports.nextOrder = () =>
  withRedis((redis) => {
    redis.options.commandTimeout = 100;
    return redis.blpop("queue", 0);
  }).catch((error) => {
    // node-postgres does this to every error.
    Error.captureStackTrace(error);
    throw error;
  });

// The shop's own timer finds that the seat is gone.
exports.reserve = () => new Promise((_, reject) => setTimeout(() => reject(new Error("the hold timed out")), 1));

// It never ends, and keeps the process alive for longer than the tests wait.
exports.hang = () => new Promise(() => setTimeout(() => {}, 500));
