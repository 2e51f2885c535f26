<?xml version="1.0" encoding="UTF-8"?>
<!-- The Spring tests that `deno task bench results spring-tests` times. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.0</version>
    <relativePath />
  </parent>
  <groupId>com.example</groupId>
  <artifactId>cycle</artifactId>
  <version>1</version>

  <repositories>
    <repository>
      <id>kaas</id>
      <url>${project.baseUri}kaas-maven</url>
    </repository>
  </repositories>

  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-kafka</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-kafka-test</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>kaas</groupId>
      <artifactId>kaas-test</artifactId>
      <version>${kaas.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
