<?xml version="1.0" encoding="UTF-8"?>
<!-- The tests cause failures on purpose, which the clients would log at length. -->
<configuration>
  <appender name="console" class="ch.qos.logback.core.ConsoleAppender">
    <encoder>
      <pattern>%msg%n</pattern>
    </encoder>
  </appender>
  <!-- This is the only place that tells why a Streams application has ended. -->
  <logger name="org.apache.kafka.streams.KafkaStreams" level="error">
    <appender-ref ref="console" />
  </logger>
  <root level="off" />
</configuration>
