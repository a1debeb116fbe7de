package ringfort;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonParser;
import com.google.gson.JsonPrimitive;
import com.google.gson.Strictness;
import com.google.gson.ToNumberPolicy;
import java.util.Base64;

/** Reads and writes JSON. A member that is missing or has another type reads as empty, because a response may come from a gateway. */
final class Json {
    /** For the application's values. It keeps nulls, which remove members in a merge patch. */
    static final Gson MAPPER = new GsonBuilder().serializeNulls().disableHtmlEscaping().setStrictness(Strictness.STRICT)
            .setObjectToNumberStrategy(ToNumberPolicy.LAZILY_PARSED_NUMBER).create();

    private Json() {}

    static JsonObject parse(byte[] body) {
        try {
            return JsonParser.parseString(new String(body, UTF_8)) instanceof JsonObject object ? object : new JsonObject();
        } catch (JsonParseException e) {
            return new JsonObject();
        }
    }

    static byte[] encode(JsonElement json) {
        return Keys.encodeValue(json.toString());
    }

    static String text(JsonObject json, String name) {
        return json.get(name) instanceof JsonPrimitive member ? member.getAsString() : "";
    }

    static long number(JsonObject json, String name) {
        return json.get(name) instanceof JsonPrimitive member && member.isNumber() ? member.getAsLong() : 0;
    }

    static boolean flag(JsonObject json, String name) {
        return json.get(name) instanceof JsonPrimitive member && member.getAsBoolean();
    }

    static JsonArray array(JsonObject json, String name) {
        return json.get(name) instanceof JsonArray member ? member : new JsonArray();
    }

    static JsonObject object(JsonObject json, String name) {
        return json.get(name) instanceof JsonObject member ? member : new JsonObject();
    }

    static String key(JsonObject json) {
        return json.has("key_b64") ? Keys.fromBytes(Base64.getDecoder().decode(text(json, "key_b64"))) : text(json, "key");
    }

    /** Adds a key under this name if it is text, and otherwise in base64 under the name with {@code _b64}. */
    static void addKey(JsonObject json, String name, String key) {
        if (Keys.isText(key)) {
            json.addProperty(name, key);
        } else {
            json.addProperty(name + "_b64", Base64.getEncoder().encodeToString(Keys.toBytes(key)));
        }
    }

    /** Returns an object with the key, and with the value unless that is null. */
    static JsonObject item(String key, byte[] value) {
        var json = new JsonObject();
        addKey(json, "key", key);
        if (value != null) {
            json.addProperty("value", Base64.getEncoder().encodeToString(value));
        }
        return json;
    }
}
