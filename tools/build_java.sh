#!/usr/bin/env bash
# Installs the Java client in the Maven repository build/maven, and compiles the projects in these directories against it.
# Does nothing for a project whose sources have not changed. Usage: build_java.sh [DIRECTORY...]
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."
command -v mvn >/dev/null || { echo "mvn is not installed: put Java 25 and Maven 3.10 into the PATH" >&2; exit 1; }
mkdir -p build/maven
exec 9>build/maven/lock
flock 9

build() { # DIRECTORY GOAL
    local digest stamp=build/maven/${1//\//-}.built
    digest=$(find clients/java "$1" -name target -prune -o \( -name '*.java' -o -name pom.xml \) -print0 | sort -z | xargs -0 sha256sum | sha256sum)
    [ -e "$stamp" ] && [ "$(<"$stamp")" = "$digest" ] && return
    MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" mvn --batch-mode --quiet --file "$1/pom.xml" \
        -Dmaven.repo.local="$PWD/build/maven/repository" -Dmaven.compiler.failOnWarning "$2"
    echo "$digest" >"$stamp"
}

build clients/java install
for project in "$@"; do build "$project" compile; done
