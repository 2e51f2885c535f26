package kaas;

import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonDeserializer;
import com.google.gson.JsonPrimitive;
import com.google.gson.JsonSerializer;
import java.io.File;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.Map;

/** How Java's values are spelled in the protocol. */
final class Json {
  private static final JsonSerializer<Object> AS_TEXT =
      (value, type, json) -> new JsonPrimitive(value.toString());
  private static final JsonSerializer<Duration> AS_MILLISECONDS =
      (duration, type, json) -> new JsonPrimitive(duration.toMillis());
  private static final JsonSerializer<byte[]> AS_BASE64 = (bytes, type, json) ->
      json.serialize(Map.of("base64", Base64.getEncoder().encodeToString(bytes)));
  private static final JsonDeserializer<byte[]> FROM_BASE64 =
      (text, type, json) -> Base64.getDecoder().decode(text.getAsString());

  static final Gson GSON = new GsonBuilder()
      .serializeNulls()
      .registerTypeHierarchyAdapter(CharSequence.class, AS_TEXT)
      .registerTypeHierarchyAdapter(Path.class, AS_TEXT)
      .registerTypeAdapter(File.class, AS_TEXT)
      .registerTypeAdapter(Instant.class, AS_TEXT)
      .registerTypeAdapter(Duration.class, AS_MILLISECONDS)
      .registerTypeAdapter(byte[].class, AS_BASE64)
      .registerTypeAdapter(byte[].class, FROM_BASE64)
      .create();

  private Json() {}
}
