package kaas.tests;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.Arrays;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads a JSON list of [reader, writer]. Prints for each: the reader's text, or null if invalid, and whether it reads the writer. */
public class AvroJudge {
  public static void main(String[] args) throws Exception {
    var json = new ObjectMapper();
    var verdicts = new ArrayList<Object>();
    for (String[] pair : json.readValue(System.in, String[][].class)) {
      String text = null;
      boolean reads = false;
      try {
        Schema reader = new Schema.Parser().parse(pair[0]);
        text = reader.toString();
        reads = SchemaCompatibility.checkReaderWriterCompatibility(reader, new Schema.Parser().parse(pair[1])).getType()
            == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
      } catch (RuntimeException refusal) {
        // The verdict stays as it is.
      }
      verdicts.add(Arrays.asList(text, reads));
    }
    json.writeValue(System.out, verdicts);
  }
}
