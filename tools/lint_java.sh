#!/usr/bin/env bash
# Compiles the Maven projects in these directories with javac -Xlint, and runs PMD on all Java sources. Usage: lint_java.sh DIRECTORY...
set -euo pipefail
tools/build_java.sh "$@"
# Not --quiet, because Maven logs PMD's findings as warnings.
MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" flock build/maven/lock mvn --batch-mode --no-transfer-progress \
    --file tools/lint/pom.xml -Dmaven.repo.local="$PWD/build/maven/repository" pmd:check | sed -nE '/PMD Failure|^\[ERROR\]/p'
