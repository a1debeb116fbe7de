<?xml version="1.0" encoding="UTF-8"?>
<!-- PMD for all Java sources, with the default rule set of its Maven plugin. tools/lint_java.sh runs it. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ringfort</groupId>
  <artifactId>ringfort-lint</artifactId>
  <version>1</version>

  <properties>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <pmd.version>7.29.0</pmd.version>
  </properties>

  <dependencies> <!-- for the resolution of types -->
    <dependency><groupId>ringfort</groupId><artifactId>ringfort-client</artifactId><version>0.5.0</version></dependency>
  </dependencies>

  <build>
    <directory>${project.basedir}/../../build/pmd</directory>
    <plugins>
      <plugin>
        <artifactId>maven-pmd-plugin</artifactId>
        <version>3.28.0</version>
        <configuration>
          <compileSourceRoots>
            <root>${project.basedir}/../../clients/java/src/main/java</root>
            <root>${project.basedir}/../../tests/clients/java</root>
            <root>${project.basedir}/../../bench/ycsb/src/main/java</root>
          </compileSourceRoots>
          <printFailingErrors>true</printFailingErrors>
        </configuration>
        <dependencies>
          <dependency><groupId>net.sourceforge.pmd</groupId><artifactId>pmd-core</artifactId><version>${pmd.version}</version></dependency>
          <dependency><groupId>net.sourceforge.pmd</groupId><artifactId>pmd-java</artifactId><version>${pmd.version}</version></dependency>
        </dependencies>
      </plugin>
    </plugins>
  </build>
</project>
