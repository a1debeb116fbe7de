package ringfort;

import com.dynatrace.hash4j.hashing.Hasher64;
import com.dynatrace.hash4j.hashing.Hashing;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/** A table's token ring, as one node has reported it. */
final class Ring {
    /** A node of the cluster. {@code client} is the host and port that it advertises, and {@code endpoint} is the same as in {@link Node}. */
    record Member(String name, String region, String client, String endpoint, boolean isAlive, boolean hasLeft) {
        boolean isAt(Node node) {
            return endpoint.equals(node.endpoint) || client.equalsIgnoreCase(node.origin.authority);
        }
    }

    /** The region of the node that has responded. */
    final String region;
    final List<Member> members = new ArrayList<>();
    /** The table has {@code quorum: local}. */
    final boolean isLocal;
    private final Hasher64 hasher;
    /** With the sign bit flipped, so that they sort as unsigned numbers. */
    private final long[] tokens;
    private final List<List<Member>> replicas = new ArrayList<>();
    private final String delimiter;
    private final long groupParts;

    Ring(JsonObject json) {
        region = Json.text(json, "region");
        isLocal = json.has("local_to");
        hasher = Hashing.xxh3_64(Long.parseUnsignedLong(Json.text(json, "hash_seed"), 16));
        delimiter = Json.text(Json.object(json, "key_groups"), "delimiter");
        groupParts = Json.number(Json.object(json, "key_groups"), "parts");
        for (JsonElement element : Json.array(json, "nodes")) {
            JsonObject node = element.getAsJsonObject();
            String client = Json.text(node, "client");
            members.add(new Member(Json.text(node, "name"), Json.text(node, "region"), client, endpointOf(client), Json.flag(node, "alive"),
                    Json.text(node, "state").equals("left")));
        }
        JsonArray pairs = Json.array(json, "tokens");
        tokens = new long[pairs.size()];
        Arrays.setAll(tokens, at -> Long.parseUnsignedLong(pairs.get(at).getAsJsonArray().get(0).getAsString(), 16) ^ Long.MIN_VALUE);
        for (JsonElement indexes : Json.array(json, "replicas")) {
            replicas.add(indexes.getAsJsonArray().asList().stream().map(index -> members.get(index.getAsInt())).filter(this::isNear).toList());
        }
    }

    /** Spells an IPv6 address as the JDK does. A bracketed address needs no lookup. */
    private static String endpointOf(String client) {
        int colon = client.lastIndexOf(':');
        try {
            return client.startsWith("[") ? InetAddress.getByName(client.substring(0, colon)).getHostAddress() + client.substring(colon) : client;
        } catch (UnknownHostException e) {
            return client;
        }
    }

    /** The members of other regions may lack writes that this region has acknowledged. */
    boolean isNear(Member member) {
        return member.region().equals(region);
    }

    boolean spansRegions() {
        return !members.stream().allMatch(this::isNear);
    }

    /** Returns the replicas of a key in this region. */
    List<Member> replicas(String key) {
        if (replicas.isEmpty()) {
            return List.of();
        }
        int at = Arrays.binarySearch(tokens, hasher.hashBytesToLong(Keys.toBytes(groupOf(key))) ^ Long.MIN_VALUE);
        return replicas.get((at < 0 ? -at - 1 : at + 1) % tokens.length);
    }

    private String groupOf(String key) {
        int end = -delimiter.length();
        for (long part = 0; part < groupParts; part++) {
            end = key.indexOf(delimiter, end + delimiter.length());
            if (end < 0) {
                return key;
            }
        }
        return groupParts == 0 ? key : key.substring(0, end);
    }
}
