package elenchus.agent;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Optional;

/** An engine, a container or a test: a {@code TestDescriptor} of the JUnit Platform, read by reflection. */
record Node(Object descriptor) {
    static final String SEPARATOR = " > ";

    /** A {@code TestExecutionResult}. The error is null if there is none. */
    record Result(String outcome, Throwable error) {
        static Result of(Object result) throws ReflectiveOperationException {
            String outcome = switch (invoke(result, "TestExecutionResult", "getStatus").toString()) {
                case "SUCCESSFUL" -> "passed";
                case "ABORTED" -> "skipped";
                default -> "failed";
            };
            Optional<?> error = (Optional<?>) invoke(result, "TestExecutionResult", "getThrowable");
            return new Result(outcome, (Throwable) error.orElse(null));
        }
    }

    /** Joins the parts of the unique ID after the engine. Display names are neither unique nor stable. */
    String name() throws ReflectiveOperationException {
        List<String> parts = new ArrayList<>();
        for (Object segment : (List<?>) invoke(get("getUniqueId"), "UniqueId", "getSegments")) {
            parts.add((String) invoke(segment, "UniqueId$Segment", "getValue"));
        }
        return String.join(SEPARATOR, parts.subList(1, parts.size())).replaceAll("[\r\n]", " ");
    }

    boolean isTest() throws ReflectiveOperationException {
        return (Boolean) get("isTest");
    }

    boolean isEngine() throws ReflectiveOperationException {
        return (Boolean) get("isRoot");
    }

    boolean isJupiter() {
        return descriptor.getClass().getName().startsWith("org.junit.jupiter.");
    }

    List<Node> children() throws ReflectiveOperationException {
        return ((Collection<?>) get("getChildren")).stream().map(Node::new).toList();
    }

    void remove() throws ReflectiveOperationException {
        get("removeFromHierarchy");
    }

    private Object get(String method) throws ReflectiveOperationException {
        return invoke(descriptor, "TestDescriptor", method);
    }

    /** Calls the method through its public type, since the object's own class may be inaccessible. */
    private static Object invoke(Object target, String type, String method) throws ReflectiveOperationException {
        ClassLoader loader = target.getClass().getClassLoader();
        return Class.forName("org.junit.platform.engine." + type, false, loader).getMethod(method).invoke(target);
    }
}
