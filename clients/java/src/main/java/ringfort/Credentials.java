package ringfort;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/** The token and the TLS context. Their files are read again once a second while the client is in use. */
final class Credentials {
    /** What a call uses for all its attempts. The token is empty if there is none. */
    record Credential(String token, SSLContext tls) {}

    private final Supplier<String> tokens;
    private final Path tokenFile;
    private final TlsFiles tlsFiles;
    private volatile Credential loaded;
    private volatile long due = Moment.now() + Moment.SECOND;

    /** {@code tokens} and {@code tokenFile} may be null. */
    Credentials(Supplier<String> tokens, Path tokenFile, TlsFiles tlsFiles) {
        this(tokens, tokenFile, tlsFiles, null);
    }

    Credentials(Supplier<String> tokens, Path tokenFile, SSLContext tls) {
        this(tokens, tokenFile, null, tls);
    }

    private Credentials(Supplier<String> tokens, Path tokenFile, TlsFiles tlsFiles, SSLContext tls) {
        this.tokens = tokens;
        this.tokenFile = tokenFile;
        this.tlsFiles = tlsFiles;
        try {
            loaded = new Credential(readToken(), tlsFiles == null ? tls : tlsFiles.load());
        } catch (IOException | GeneralSecurityException e) {
            throw new IllegalArgumentException(RingfortException.printable("cannot use a credential or CA file: " + e));
        }
    }

    /** Removes the white space and the byte order mark that a token from a file may have. */
    static String checkToken(String text) {
        String token = (text.startsWith("\ufeff") ? text.substring(1) : text).strip();
        if (!Request.isHeaderValue(token)) {
            throw new IllegalArgumentException("the token has a line break or another character that no token has");
        }
        return token;
    }

    Credential current() {
        return Moment.now() >= due ? reread() : withToken(loaded);
    }

    Credential reread() {
        return withToken(reload());
    }

    private Credential withToken(Credential files) {
        return tokens == null ? files : new Credential(checkToken(tokens.get()), files.tls());
    }

    /** A file that is missing, empty or invalid is probably being replaced, so its previous content stays in use. */
    private synchronized Credential reload() {
        due = Moment.now() + Moment.SECOND;
        String token;
        SSLContext tls;
        try {
            token = readToken();
        } catch (IOException | IllegalArgumentException e) {
            token = "";
        }
        try {
            tls = tlsFiles == null ? loaded.tls() : tlsFiles.load();
        } catch (IOException | GeneralSecurityException | IllegalArgumentException e) {
            tls = loaded.tls();
        }
        loaded = new Credential(token.isEmpty() ? loaded.token() : token, tls);
        return loaded;
    }

    private String readToken() throws IOException {
        return tokenFile == null ? "" : checkToken(new String(Files.readAllBytes(tokenFile), UTF_8));
    }
}
