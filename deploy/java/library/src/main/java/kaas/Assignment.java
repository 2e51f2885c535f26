package kaas;

import java.util.List;

/** A member of a group, and the partitions that it reads. */
public record Assignment(String group, String member, String clientId, List<Partition> partitions) {
  /** A partition of a topic. */
  public record Partition(String topic, int partition) {}
}
