package cycle;

import kaas.EmbeddedKaas;
import kaas.Kaas;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** The test as the guide writes it, where the broker sends and looks. */
@SpringBootTest(properties = "observed=false")
@EmbeddedKaas(topics = {"in", "out"})
class KaasCallsTest extends Cycles {
  @Autowired Kaas kaas;

  @Override
  void waitForAssignment() {
    kaas.waitForAssignment("copier");
  }

  @Override
  String sendAndReceive(String value) {
    kaas.produce("in", null, value);
    return kaas.records("out", 1).get(0).value();
  }
}
