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
