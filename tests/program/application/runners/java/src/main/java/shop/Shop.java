package shop;

import java.net.URI;
import java.util.List;
import redis.clients.jedis.Jedis;

/** The application that the sample suite tests. It never retries a command. */
final class Shop {
    private Shop() {}

    static void open() {
        try (Jedis redis = connect()) {
            redis.set("open", "yes");
        }
    }

    static long count(String key) {
        try (Jedis redis = connect()) {
            return redis.incr(key);
        }
    }

    static int total(List<String> items) {
        return items.size();
    }

    private static Jedis connect() {
        return new Jedis(URI.create(System.getenv("REDIS_URL")));
    }
}
