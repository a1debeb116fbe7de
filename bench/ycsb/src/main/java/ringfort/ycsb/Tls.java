package ringfort.ycsb;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import redis.clients.jedis.SslOptions;
import site.ycsb.DBException;

/** The TLS settings of the Redis binding. */
final class Tls {
    private Tls() {}

    /** Trusts the certificates in a PEM file, or those of the system if caFile is null. Jedis takes only an encoded trust store. */
    static SslOptions trusting(String caFile) throws DBException {
        if (caFile == null) {
            return SslOptions.builder().build();
        }
        var encoded = new ByteArrayOutputStream();
        char[] password = "unused".toCharArray();
        try {
            read(caFile).store(encoded, password);
        } catch (IOException | GeneralSecurityException e) {
            throw new DBException("cannot read the certificates in " + caFile, e);
        }
        return SslOptions.builder().truststore(() -> new ByteArrayInputStream(encoded.toByteArray()), password).build();
    }

    private static KeyStore read(String caFile) throws IOException, GeneralSecurityException {
        try (InputStream pem = new FileInputStream(caFile)) {
            KeyStore trusted = KeyStore.getInstance(KeyStore.getDefaultType());
            trusted.load(null, null);
            for (Certificate certificate : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
                trusted.setCertificateEntry("ca" + trusted.size(), certificate);
            }
            return trusted;
        }
    }
}
