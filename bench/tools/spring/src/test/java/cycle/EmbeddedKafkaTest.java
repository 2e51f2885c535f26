package cycle;

import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.ContainerTestUtils;

/** A listener that has its partitions may not have its position yet, so it reads from the start. */
@SpringBootTest(properties = "spring.kafka.consumer.auto-offset-reset=earliest")
@EmbeddedKafka(topics = {"in", "out"})
class EmbeddedKafkaTest extends Cycles {
  @Autowired KafkaListenerEndpointRegistry listeners;

  @Override
  void waitForAssignment() {
    listeners.getListenerContainers().forEach(one -> ContainerTestUtils.waitForAssignment(one, 2));
  }
}
