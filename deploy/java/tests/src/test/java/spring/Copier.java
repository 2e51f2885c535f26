package spring;

import org.apache.kafka.clients.admin.NewTopic;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.TopicBuilder;
import org.springframework.kafka.core.KafkaTemplate;

/** Copies records from one topic to another, with the clients' defaults. */
@SpringBootApplication
class Copier {
  private final KafkaTemplate<String, String> kafka;

  Copier(KafkaTemplate<String, String> kafka) {
    this.kafka = kafka;
  }

  @Bean
  static NewTopic out() {
    return TopicBuilder.name("out").partitions(3).build();
  }

  @KafkaListener(groupId = "copier", topics = "in")
  void copy(String value) {
    kafka.send("out", value).join();
  }
}
