package elenchus.agent;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Describes an exception as the {@code failures} of an event. */
final class Failures {
    private static final int MAX_CHAIN = 8;
    private static final int MAX_MESSAGE = 1000;
    private static final int MAX_TRACE_LINES = 40;
    private static final Pattern SUCCESS = Pattern.compile("\\b20\\d\\b");
    private static final Pattern SERVER_ERROR = Pattern.compile("\\b5\\d\\d\\b");

    private Failures() {}

    static List<Json> of(Throwable error, String phase) {
        // This is the group that `assertAll` throws.
        if (property(error, "org.opentest4j.MultipleFailuresError", "getFailures") instanceof List<?> members
                && !members.isEmpty()) {
            return members.stream().flatMap(member -> of((Throwable) member, phase).stream()).toList();
        }
        return List.of(new Json()
                .put("phase", phase)
                .put("frames", Frames.of(error.getStackTrace()))
                .put("trace", traceOf(error))
                .put("chain", chainOf(error)));
    }

    private static String traceOf(Throwable error) {
        StringWriter trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        return trace.toString().lines().limit(MAX_TRACE_LINES).map(Failures::clean).collect(Collectors.joining("\n"));
    }

    private static List<Json> chainOf(Throwable error) {
        List<Json> chain = new ArrayList<>();
        for (Throwable link = error; link != null && chain.size() < MAX_CHAIN; link = link.getCause()) {
            String message = link.getMessage();
            chain.add(new Json()
                    .put("types", typesOf(link))
                    .put("message", message == null ? "" : clean(message))
                    .put("code", property(link, "java.sql.SQLException", "getSQLState"))
                    .put("http_status", link instanceof AssertionError ? httpStatusOf(link) : null));
        }
        return chain;
    }

    /** Returns the status of 500 or more that an assertion compared with a success, or null. */
    private static Integer httpStatusOf(Throwable assertion) {
        String compared = comparedBy(assertion);
        Matcher serverError = SERVER_ERROR.matcher(compared);
        return SUCCESS.matcher(compared).find() && serverError.find() ? Integer.valueOf(serverError.group()) : null;
    }

    /** JUnit 5 and AssertJ keep the two values. MockMvc, REST Assured, Hamcrest and JUnit 4 only format them. */
    private static String comparedBy(Throwable assertion) {
        String expected = valueOf(assertion, "getExpected");
        String actual = valueOf(assertion, "getActual");
        // `assertTrue` has compared nothing itself.
        boolean hasValues = expected != null && actual != null && !List.of("true", "false").contains(expected);
        return hasValues ? expected + " " + actual : String.valueOf(assertion.getMessage());
    }

    private static String valueOf(Throwable assertion, String getter) {
        Object wrapper = property(assertion, "org.opentest4j.AssertionFailedError", getter);
        if (wrapper == null) {
            return null;
        }
        return (String) property(wrapper, "org.opentest4j.ValueWrapper", "getStringRepresentation");
    }

    private static List<String> typesOf(Throwable error) {
        List<String> types = new ArrayList<>();
        for (Class<?> type = error.getClass(); type != Object.class; type = type.getSuperclass()) {
            types.add(type.getName());
        }
        return types;
    }

    /** Calls a getter of a type that the boot class loader does not know. Returns null for any other type. */
    private static Object property(Object owner, String typeName, String getter) {
        try {
            Class<?> type = Class.forName(typeName, false, owner.getClass().getClassLoader());
            return type.isInstance(owner) ? type.getMethod(getter).invoke(owner) : null;
        } catch (ReflectiveOperationException unknownType) {
            return null;
        }
    }

    /** Removes colours, and limits the length. */
    private static String clean(String text) {
        String plain = text.replaceAll("\\e\\[[0-9;]*m", "");
        return plain.substring(0, Math.min(plain.length(), MAX_MESSAGE));
    }
}
