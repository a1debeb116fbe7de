package ringfort;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.charset.CharsetDecoder;

/**
 * Converts binary keys. A key is a string, which is stored as UTF-8. A byte that is not part of valid UTF-8 appears in the string as one of the
 * unpaired surrogates U+DC80 to U+DCFF, so every key that a listing returns can be used again.
 */
public final class Keys {
    private static final int ESCAPE = 0xdc00;

    private Keys() {}

    /** Returns the key that is stored as these bytes. */
    public static String fromBytes(byte[] bytes) {
        CharsetDecoder decoder = UTF_8.newDecoder();
        ByteBuffer in = ByteBuffer.wrap(bytes);
        CharBuffer out = CharBuffer.allocate(bytes.length);
        while (decoder.decode(in, out, true).isError()) {
            out.put((char) (ESCAPE | in.get() & 0xff));
        }
        return out.flip().toString();
    }

    /**
     * Returns the bytes that are stored for a key.
     *
     * @throws IllegalArgumentException if it has any other unpaired surrogate, which would make different keys equal
     */
    public static byte[] toBytes(String key) {
        if (isText(key)) {
            return key.getBytes(UTF_8);
        }
        var bytes = new ByteArrayOutputStream();
        key.codePoints().forEach(point -> {
            if (point >= ESCAPE + 0x80 && point <= ESCAPE + 0xff) {
                bytes.write(point);
            } else if (Character.getType(point) == Character.SURROGATE) {
                throw new IllegalArgumentException("the key has an unpaired surrogate");
            } else {
                bytes.writeBytes(Character.toString(point).getBytes(UTF_8));
            }
        });
        return bytes.toByteArray();
    }

    /** Returns whether the string has no unpaired surrogate. */
    static boolean isText(String text) {
        for (int at = 0; at < text.length(); at++) {
            if (Character.isSurrogate(text.charAt(at)) && !Character.isSupplementaryCodePoint(text.codePointAt(at++))) {
                return false;
            }
        }
        return true;
    }

    /** Encodes a value, and rejects text that UTF-8 cannot hold instead of storing question marks. */
    static byte[] encodeValue(String value) {
        if (!isText(value)) {
            throw new IllegalArgumentException("the value has an unpaired surrogate");
        }
        return value.getBytes(UTF_8);
    }
}
