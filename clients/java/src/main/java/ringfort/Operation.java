package ringfort;

import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.Objects;

/** An operation of a {@linkplain Client#batch batch}. */
public final class Operation {
    final String kind;
    final String key;
    final byte[] value;
    private final long ttl;

    private Operation(String kind, String key, byte[] value, long ttl) {
        this.kind = kind;
        this.key = Objects.requireNonNull(key);
        this.value = value;
        this.ttl = ttl;
    }

    /** Reads an item. */
    public static Operation get(String key) {
        return new Operation("get", key, null, 0);
    }

    /** Stores a value. */
    public static Operation put(String key, byte[] value) {
        return new Operation("put", key, value.clone(), 0);
    }

    /** Stores a text as UTF-8. */
    public static Operation put(String key, String value) {
        return new Operation("put", key, Keys.encodeValue(value), 0);
    }

    /** Stores a value with a time to live. */
    public static Operation put(String key, byte[] value, Duration ttl) {
        return new Operation("put", key, value.clone(), Options.seconds(ttl));
    }

    /** Deletes an item. */
    public static Operation delete(String key) {
        return new Operation("delete", key, null, 0);
    }

    JsonObject toJson() {
        JsonObject json = Json.item(key, value);
        json.addProperty("op", kind);
        if (ttl != 0) {
            json.addProperty("ttl", ttl);
        }
        return json;
    }
}
