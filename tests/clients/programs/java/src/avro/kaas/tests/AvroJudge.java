package kaas.tests;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.Arrays;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Reads a JSON list of [reader, writer]. Prints for each: the reader's text, or null if invalid, and whether it reads the
 * writer, or null if Avro gives no verdict.
 */
public class AvroJudge {
  public static void main(String[] args) throws Exception {
    var json = new ObjectMapper();
    var verdicts = new ArrayList<Object>();
    for (String[] pair : json.readValue(System.in, String[][].class)) {
      String text = null;
      Boolean reads = false;
      try {
        Schema reader = new Schema.Parser().parse(pair[0]);
        text = reader.toString();
        reads = SchemaCompatibility.checkReaderWriterCompatibility(reader, new Schema.Parser().parse(pair[1])).getType()
            == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
      } catch (RuntimeException refusal) {
        // Avro throws for an ambiguous alias, even in a union's branch that has another name and would never be read.
        if (String.valueOf(refusal.getMessage()).contains("matches multiple fields")) reads = null;
      }
      verdicts.add(Arrays.asList(text, reads));
    }
    json.writeValue(System.out, verdicts);
  }
}
