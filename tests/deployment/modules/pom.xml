<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of Start.java: the current release of Testcontainers' Kafka module. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>sordini</groupId>
  <artifactId>image-test</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.testcontainers</groupId>
      <artifactId>testcontainers-kafka</artifactId>
      <version>RELEASE</version>
    </dependency>
  </dependencies>
</project>
