#!/bin/sh
# Runs the test with JUnit's console launcher. It uses Debian's package junit5, unless CLASSPATH names another.
set -eu
export CLASSPATH="${CLASSPATH:-/usr/share/java/junit-platform-console-standalone.jar}"
exec "$(dirname "$0")/run.sh" org.junit.platform.console.ConsoleLauncher --disable-banner --select-class SettingsTest "$@"
