package cycle;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.TestInfo;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.kafka.core.KafkaTemplate;

/** Prints the milliseconds from each test's start to the next one's, so with all its clean-up. */
abstract class Cycles {
  private static final List<Long> startsNs = new ArrayList<>();

  @Autowired Copier copier;
  @Autowired KafkaTemplate<String, String> kafka;

  abstract void waitForAssignment();

  String sendAndReceive(String value) throws InterruptedException {
    kafka.send("in", value);
    return copier.output.poll(30, SECONDS);
  }

  @RepeatedTest(101)
  void recordIsCopied(TestInfo test) throws InterruptedException {
    startsNs.add(System.nanoTime());
    waitForAssignment();
    assertEquals(test.getDisplayName(), sendAndReceive(test.getDisplayName()));
  }

  @AfterAll
  static void print() {
    for (int i = 1; i < startsNs.size(); i++) {
      System.out.println("cycle " + (startsNs.get(i) - startsNs.get(i - 1)) / 1e6);
    }
  }
}
