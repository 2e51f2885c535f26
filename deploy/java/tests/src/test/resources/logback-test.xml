<?xml version="1.0" encoding="UTF-8"?>
<!-- The tests cause failures on purpose, which the clients would log at length. -->
<configuration>
  <root level="off" />
</configuration>
