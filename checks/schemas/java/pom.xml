<!-- Spring Cloud Stream's client of the registry. Confluent's own Java serializers are not on Maven Central. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>checks</groupId>
  <artifactId>schemas</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.springframework.cloud</groupId>
      <artifactId>spring-cloud-stream-schema-registry-client</artifactId>
      <version>4.2.0</version>
    </dependency>
  </dependencies>
</project>
