package ringfort;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.lang.reflect.Type;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Optional;

/** An item as it was read or written. Its arrays are not copied, so do not change them while other threads use the item. */
public final class Item {
    private final String key;
    private final List<byte[]> values;
    private final String version;
    private final String context;
    private final long timestamp;
    private final long expiresAt;

    private Item(String key, List<byte[]> values, JsonObject json) {
        this.key = key;
        this.values = values;
        version = Json.text(json, "version");
        context = Json.text(json, "context");
        timestamp = Json.number(json, "timestamp");
        expiresAt = Json.number(json, "expires_at");
    }

    static Item read(JsonObject json) {
        List<byte[]> values = new ArrayList<>(1);
        if (json.has("value")) {
            values.add(Base64.getDecoder().decode(Json.text(json, "value")));
        }
        for (JsonElement sibling : Json.array(json, "siblings")) {
            values.add(Base64.getDecoder().decode(Json.text(sibling.getAsJsonObject(), "value")));
        }
        return new Item(Json.key(json), List.copyOf(values), json);
    }

    /** The response to a write does not repeat the value. {@code value} is null for a delete. */
    static Item written(String key, byte[] value, JsonObject json) {
        return new Item(key, value == null || Json.flag(json, "merged") ? List.of() : List.of(value), json);
    }

    /** Returns the key. */
    public String key() {
        return key;
    }

    /**
     * Returns the value. It is empty in a listing without values, and after a put to a table whose plugin merges writes.
     *
     * @throws SiblingsException if the item has several values
     */
    public byte[] value() {
        if (values.size() > 1) {
            throw new SiblingsException();
        }
        return values.isEmpty() ? new byte[0] : values.get(0);
    }

    /** Returns the {@link #value} as UTF-8 text. */
    public String text() {
        return new String(value(), UTF_8);
    }

    /** Parses the {@link #value} as JSON, with Gson. In a map or an {@code Object}, numbers keep all their digits. */
    public <T> T json(Class<T> type) {
        return Json.MAPPER.fromJson(text(), type);
    }

    /** The same for a generic type, such as that of Gson's {@code TypeToken}. */
    public <T> T json(Type type) {
        return Json.MAPPER.fromJson(text(), type);
    }

    /** Returns all values. There are several only in a table with siblings, after concurrent writes. */
    public List<byte[]> siblings() {
        return values;
    }

    /** Returns the version, for {@link WriteOptions#ifVersion}. It is empty if the item has several values. */
    public String version() {
        return version;
    }

    /** Returns the causal context, for {@link WriteOptions#context}. It is empty unless the table has siblings. */
    public String context() {
        return context;
    }

    /** Returns the time of the write. It is the epoch if the item has several values. */
    public Instant timestamp() {
        return Instant.ofEpochMilli(timestamp);
    }

    /** Returns when the item expires. */
    public Optional<Instant> expiresAt() {
        return expiresAt == 0 ? Optional.empty() : Optional.of(Instant.ofEpochMilli(expiresAt));
    }

    @Override
    public String toString() {
        return "Item[key=" + RingfortException.printable(key) + ", version=" + version + "]";
    }
}
