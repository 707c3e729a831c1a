package elenchus.agent;

import java.lang.instrument.Instrumentation;

/**
 * The entry of the plugin for the JVM. docs/internals/test-runners.md specifies the events.
 *
 * <p>A build may start a JVM that is older than its own, and a JVM exits if it cannot load an agent. So this class
 * alone is compiled for Java 8, and it refers to the others only by name.
 */
public final class Agent {
    private Agent() {}

    /** Installs the plugin, if this JVM can load it. */
    public static void premain(String options, Instrumentation instrumentation) {
        try {
            if (System.getenv("ELENCHUS_TEST_EVENTS") == null) {
                return;
            }
            Class.forName("elenchus.agent.Transformer")
                    .getMethod("install", Instrumentation.class)
                    .invoke(null, instrumentation);
        } catch (ReflectiveOperationException | LinkageError | RuntimeException unsupported) {
            // The program runs without the plugin.
        }
    }
}
