package spring;

import static org.assertj.core.api.Assertions.assertThat;

import kaas.Assignment.Partition;
import kaas.EmbeddedKaas;
import kaas.Kaas;
import kaas.KaasRecord;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInfo;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaAdmin;

/** A listener on {@code latest} runs through all tests. */
@SpringBootTest(properties = "input=in")
@EmbeddedKaas(topics = "${input}")
class ListenerTest {
  @RepeatedTest(3)
  void clearKeepsTopicsAndLeavesNoRecord(Kaas kaas, TestInfo test, @Autowired KafkaAdmin admin) {
    assertThat(kaas.waitForAssignment().get(0).partitions())
        .containsExactlyInAnyOrder(new Partition("in", 0), new Partition("in", 1));
    assertCopied(kaas, test.getDisplayName());
    assertThat(admin.describeTopics("out").get("out").partitions()).hasSize(3);
  }

  @Test
  void evictedMemberIsReplaced(Kaas kaas) {
    var member = kaas.waitForAssignment().get(0);
    assertThat(kaas.evict(member.group(), member.clientId())).isEqualTo(member.member());
    assertThat(kaas.waitForAssignment().get(0).member()).isNotEqualTo(member.member());
    assertCopied(kaas, "after the eviction");
  }

  static void assertCopied(Kaas kaas, String value) {
    kaas.produce("in", null, value);
    assertThat(kaas.records("out", 1)).extracting(KaasRecord::value).containsExactly(value);
  }
}
