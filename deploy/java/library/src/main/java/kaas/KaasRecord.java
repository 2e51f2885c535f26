package kaas;

import java.util.Map;

/**
 * A committed record. Its key and value are text, which is JSON if the topic has a schema, or null.
 * The timestamp is in milliseconds since 1970.
 */
public record KaasRecord(
    int partition,
    long offset,
    long timestamp,
    String key,
    String value,
    byte[] keyBytes,
    byte[] valueBytes,
    Map<String, String> headers) {}
