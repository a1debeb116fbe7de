package ringfort.ycsb;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.IOException;
import java.util.HashMap;
import java.util.Map;
import org.codehaus.jackson.JsonNode;
import org.codehaus.jackson.map.ObjectMapper;
import org.codehaus.jackson.node.ObjectNode;

/** A record as a JSON object. Each field is a string with one character for each of its bytes. */
final class Records {
    private static final ObjectMapper JSON = new ObjectMapper();

    private Records() {}

    static byte[] encode(Map<String, byte[]> fields) throws IOException {
        ObjectNode object = JSON.createObjectNode();
        fields.forEach((name, bytes) -> object.put(name, new String(bytes, ISO_8859_1)));
        return JSON.writeValueAsBytes(object);
    }

    static Map<String, byte[]> decode(byte[] value) throws IOException {
        JsonNode object = JSON.readTree(value);
        if (!object.isObject()) {
            throw new IOException("the value is not a record of this binding");
        }
        Map<String, byte[]> fields = new HashMap<>();
        object.getFields().forEachRemaining(field -> fields.put(field.getKey(), field.getValue().asText().getBytes(ISO_8859_1)));
        return fields;
    }
}
