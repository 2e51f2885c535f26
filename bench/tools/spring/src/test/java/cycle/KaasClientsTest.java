package cycle;

import kaas.EmbeddedKaas;
import kaas.Kaas;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

/** The test as it was written for EmbeddedKafka, with clients of its own. */
@SpringBootTest
@EmbeddedKaas(topics = {"in", "out"})
class KaasClientsTest extends Cycles {
  @Autowired Kaas kaas;

  @Override
  void waitForAssignment() {
    kaas.waitForAssignment("copier");
    kaas.waitForAssignment("observer");
  }
}
