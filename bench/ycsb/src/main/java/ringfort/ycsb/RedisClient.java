package ringfort.ycsb;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.Vector;
import java.util.function.Function;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.Pipeline;
import redis.clients.jedis.Response;
import redis.clients.jedis.exceptions.JedisException;
import site.ycsb.ByteArrayByteIterator;
import site.ycsb.ByteIterator;
import site.ycsb.DB;
import site.ycsb.DBException;
import site.ycsb.Status;

/**
 * Redis for the comparison, at redis.address (HOST:PORT) with the CA in redis.ca. A record is a hash, as in YCSB's own binding, which has
 * neither TLS nor WAIT.
 */
public final class RedisClient extends DB {
    private static final int WAIT_MILLIS = 10_000;

    private Jedis redis;

    @Override
    public void init() throws DBException {
        String address = getProperties().getProperty("redis.address");
        if (address == null) {
            throw new DBException("redis.address must be HOST:PORT");
        }
        try {
            redis = new Jedis(HostAndPort.from(address), DefaultJedisClientConfig.builder()
                    .sslOptions(Tls.trusting(getProperties().getProperty("redis.ca")))
                    .timeoutMillis(2 * WAIT_MILLIS)
                    .build());
        } catch (JedisException e) {
            throw new DBException(e);
        }
    }

    @Override
    public void cleanup() {
        redis.close();
    }

    @Override
    public Status read(String table, String key, Set<String> fields, Map<String, ByteIterator> result) {
        try {
            Map<byte[], byte[]> hash = redis.hgetAll(key.getBytes(UTF_8));
            hash.forEach((field, bytes) -> {
                String name = new String(field, UTF_8);
                if (fields == null || fields.contains(name)) {
                    result.put(name, new ByteArrayByteIterator(bytes));
                }
            });
            return hash.isEmpty() ? Status.NOT_FOUND : Status.OK;
        } catch (JedisException e) {
            return Status.ERROR;
        }
    }

    @Override
    public Status insert(String table, String key, Map<String, ByteIterator> values) {
        return update(table, key, values);
    }

    @Override
    public Status update(String table, String key, Map<String, ByteIterator> values) {
        Map<byte[], byte[]> hash = new HashMap<>();
        values.forEach((name, value) -> hash.put(name.getBytes(UTF_8), value.toArray()));
        return write(pipeline -> pipeline.hset(key.getBytes(UTF_8), hash));
    }

    @Override
    public Status delete(String table, String key) {
        return write(pipeline -> pipeline.del(key));
    }

    @Override
    public Status scan(String table, String start, int count, Set<String> fields, Vector<HashMap<String, ByteIterator>> result) {
        return Status.NOT_IMPLEMENTED;
    }

    /** Sends the command and WAIT 1 in one round trip. The write counts when a replica has it. */
    private Status write(Function<Pipeline, Response<Long>> command) {
        try (Pipeline pipeline = redis.pipelined()) {
            Response<Long> written = command.apply(pipeline);
            Response<Long> replicas = pipeline.waitReplicas(1, WAIT_MILLIS);
            pipeline.sync();
            written.get(); // throws if Redis has refused the command
            return replicas.get() >= 1 ? Status.OK : Status.SERVICE_UNAVAILABLE;
        } catch (JedisException e) {
            return Status.ERROR;
        }
    }
}
