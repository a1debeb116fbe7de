package ringfort;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.Signature;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedKeyManager;

/** Builds a TLS context from PEM files. Each path may be null. Not thread-safe. */
final class TlsFiles {
    private final Path ca;
    private final Path certificate;
    private final Path key;
    private List<String> contents;
    private SSLContext context;

    TlsFiles(Path ca, Path certificate, Path key) {
        if (certificate == null && key != null) {
            throw new IllegalArgumentException("there is a client key, but no client certificate");
        }
        this.ca = ca;
        this.certificate = certificate;
        this.key = key != null ? key : certificate;
    }

    /** Reads the files. Returns the same context as before if they have not changed. */
    SSLContext load() throws IOException, GeneralSecurityException {
        List<String> texts = List.of(read(ca), read(certificate), read(key));
        if (!texts.equals(contents)) {
            SSLContext made = SSLContext.getInstance("TLS");
            made.init(certificate == null ? null : identify(texts.get(1), texts.get(2)), ca == null ? null : trust(texts.get(0)), null);
            context = made;
            contents = texts;
        }
        return context;
    }

    private static String read(Path file) throws IOException {
        return file == null ? "" : Files.readString(file, ISO_8859_1);
    }

    private static List<byte[]> blocks(String text, String label) {
        return Pattern.compile("-----BEGIN " + label + "-----([A-Za-z0-9+/=\\s]+)-----END " + label + "-----").matcher(text).results()
                .map(block -> Base64.getMimeDecoder().decode(block.group(1))).toList();
    }

    private static List<X509Certificate> certificates(Path file, String text) throws GeneralSecurityException {
        var found = new ArrayList<X509Certificate>();
        for (byte[] block : blocks(text, "CERTIFICATE")) {
            found.add((X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(block)));
        }
        if (found.isEmpty()) {
            throw new GeneralSecurityException(file + " has no certificate in PEM form");
        }
        return found;
    }

    private TrustManager[] trust(String text) throws IOException, GeneralSecurityException {
        KeyStore trusted = KeyStore.getInstance(KeyStore.getDefaultType());
        trusted.load(null, null);
        for (X509Certificate authority : certificates(ca, text)) {
            trusted.setCertificateEntry("ca" + trusted.size(), authority);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(trusted);
        return factory.getTrustManagers();
    }

    private KeyManager[] identify(String certificateText, String keyText) throws GeneralSecurityException {
        List<X509Certificate> chain = certificates(certificate, certificateText);
        List<byte[]> keys = blocks(keyText, "PRIVATE KEY");
        if (keys.isEmpty()) {
            throw new GeneralSecurityException(key + " has no unencrypted private key in PKCS #8 form; `openssl pkey` converts other forms");
        }
        String algorithm = chain.get(0).getPublicKey().getAlgorithm();
        PrivateKey secret = KeyFactory.getInstance(algorithm).generatePrivate(new PKCS8EncodedKeySpec(keys.get(0)));
        // During a rotation, one of the two files is replaced first.
        Signature signature = Signature.getInstance(switch (algorithm) {
            case "EC" -> "SHA256withECDSA";
            case "RSA" -> "SHA256withRSA";
            default -> algorithm;
        });
        signature.initSign(secret);
        byte[] proof = signature.sign();
        signature.initVerify(chain.get(0).getPublicKey());
        if (!signature.verify(proof)) {
            throw new GeneralSecurityException("the key in " + key + " does not belong to the certificate in " + certificate);
        }
        return new KeyManager[] {new Identity(chain.toArray(X509Certificate[]::new), secret)};
    }

    /** Offers its certificate even if the node does not name its issuer, so that the node can say what is wrong with it. */
    private static final class Identity extends X509ExtendedKeyManager {
        private static final String ALIAS = "client";

        private final X509Certificate[] chain;
        private final PrivateKey secret;

        Identity(X509Certificate[] chain, PrivateKey secret) {
            this.chain = chain;
            this.secret = secret;
        }

        @Override
        public String chooseClientAlias(String[] keyTypes, Principal[] issuers, Socket socket) {
            return Arrays.asList(keyTypes).contains(secret.getAlgorithm()) ? ALIAS : null;
        }

        @Override
        public String[] getClientAliases(String keyType, Principal[] issuers) {
            return new String[] {ALIAS};
        }

        @Override
        public String chooseServerAlias(String keyType, Principal[] issuers, Socket socket) {
            return null;
        }

        @Override
        public String[] getServerAliases(String keyType, Principal[] issuers) {
            return null;
        }

        @Override
        public X509Certificate[] getCertificateChain(String alias) {
            return chain.clone();
        }

        @Override
        public PrivateKey getPrivateKey(String alias) {
            return secret;
        }
    }
}
