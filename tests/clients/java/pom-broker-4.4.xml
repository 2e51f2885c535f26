<?xml version="1.0" encoding="UTF-8"?>
<!-- The first Apache Kafka with CIDR ranges in ACLs (KIP-1276). tests/clients/install copies the jars. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>kaas.tests</groupId>
  <artifactId>next-broker</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>kafka_2.13</artifactId>
      <version>4.4.0</version>
    </dependency>
  </dependencies>
</project>
