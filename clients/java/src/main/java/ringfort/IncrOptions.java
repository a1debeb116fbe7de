package ringfort;

import com.google.gson.JsonArray;
import com.google.gson.JsonObject;
import java.time.Duration;
import java.util.Objects;

/** The options of an increment. They are immutable: each method returns a copy. */
public final class IncrOptions extends Options<IncrOptions> {
    static final IncrOptions NONE = new IncrOptions();

    PatchOptions patchOptions = PatchOptions.NONE.returns(PatchOptions.Returns.NUMBER);
    private String path = "";
    private Long min;
    private Long max;

    /** Creates the defaults. */
    public IncrOptions() {}

    /** Selects a number within a JSON value by its JSON Pointer, such as {@code /stock}. By default, the whole value is the number. */
    public IncrOptions path(String pointer) {
        return with(copy -> copy.path = Objects.requireNonNull(pointer));
    }

    /** Changes nothing and throws a {@link RefusedException} if the result would be lower. */
    public IncrOptions min(long bound) {
        return with(copy -> copy.min = bound);
    }

    /** Changes nothing and throws a {@link RefusedException} if the result would be higher. */
    public IncrOptions max(long bound) {
        return with(copy -> copy.max = bound);
    }

    /** See {@link PatchOptions#ttl}. */
    public IncrOptions ttl(Duration time) {
        return with(copy -> copy.patchOptions = patchOptions.ttl(time));
    }

    /** See {@link PatchOptions#newTtl}. */
    public IncrOptions newTtl(Duration time) {
        return with(copy -> copy.patchOptions = patchOptions.newTtl(time));
    }

    /** See {@link PatchOptions#idempotencyKey}. */
    public IncrOptions idempotencyKey(String key) {
        return with(copy -> copy.patchOptions = patchOptions.idempotencyKey(key));
    }

    /** Returns the JSON Patch. Its members are in the same order as in the other clients, so that one can retry the increment of another. */
    byte[] patch(long by) {
        var operation = new JsonObject();
        operation.addProperty("op", "incr");
        operation.addProperty("path", path);
        operation.addProperty("value", by);
        if (min != null) {
            operation.addProperty("min", min);
        }
        if (max != null) {
            operation.addProperty("max", max);
        }
        var patch = new JsonArray();
        patch.add(operation);
        return Json.encode(patch);
    }
}
