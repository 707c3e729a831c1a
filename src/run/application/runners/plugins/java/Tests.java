package elenchus.agent;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Follows the tests of the JUnit Platform, which may run in parallel. */
final class Tests {
    /** The test and the phase that are executing. Each is null if it is unknown. */
    record Caller(String test, String phase) {}

    /** One run of one test. */
    private static final class Attempt {
        final Node node;
        final String name;
        final Thread thread = Thread.currentThread();
        final Map<Throwable, String> errorPhases = new IdentityHashMap<>();
        String phase;

        Attempt(Node node) throws ReflectiveOperationException {
            this.node = node;
            this.name = node.name();
        }

        void enter(String next) {
            if (!next.equals(phase)) {
                phase = next;
                Events.report("phase", new Json().put("test", name).put("phase", phase));
            }
        }
    }

    private static final List<Attempt> RUNNING = new ArrayList<>();
    private static final Set<String> ENDED = new HashSet<>();
    private static boolean hasRunner;

    private Tests() {}

    static synchronized void start(Node node) throws ReflectiveOperationException, IOException {
        if (!hasRunner) {
            hasRunner = true;
            Events.report("runner", new Json().put("name", "junit"));
        }
        String selection = System.getenv("ELENCHUS_TEST_SELECTION");
        if (selection != null && node.isEngine() && node.isJupiter()) {
            removeUnselected(node, Files.readAllLines(Path.of(selection)));
        }
        if (node.isTest()) {
            Attempt attempt = new Attempt(node);
            RUNNING.add(attempt);
            // Jupiter announces the phases of a test method. Any other test has only one.
            if (!node.isJupiter() || node.descriptor().getClass().getSimpleName().startsWith("Dynamic")) {
                attempt.enter("call");
            }
        }
    }

    private static void removeUnselected(Node parent, List<String> selection) throws ReflectiveOperationException {
        for (Node child : parent.children()) {
            String prefix = child.name() + Node.SEPARATOR;
            if (selection.stream().anyMatch(name -> (name + Node.SEPARATOR).startsWith(prefix))) {
                removeUnselected(child, selection);
            } else {
                child.remove();
            }
        }
    }

    static synchronized void enter(Node node, String phase) {
        Attempt attempt = attemptOf(node);
        if (attempt != null) {
            attempt.enter(phase);
        }
    }

    static synchronized void recordPhase(Throwable error) {
        Attempt attempt = current();
        if (attempt != null) {
            attempt.errorPhases.putIfAbsent(error, attempt.phase);
        }
    }

    /** Reports the tests in or below a node that have not run. */
    static synchronized void skip(Node node) throws ReflectiveOperationException {
        if (node.isTest() && !ENDED.contains(node.name())) {
            end(node.name(), "skipped", List.of());
        }
        for (Node child : node.children()) {
            skip(child);
        }
    }

    static synchronized void finish(Node node, Node.Result result) throws ReflectiveOperationException {
        boolean hasError = result.outcome().equals("failed") && result.error() != null;
        Attempt attempt = attemptOf(node);
        if (attempt != null) {
            RUNNING.remove(attempt);
            end(attempt.name, result.outcome(), hasError ? failuresOf(attempt, result.error()) : List.of());
        } else if (!result.outcome().equals("passed")) {
            if (hasError) {
                crash(result.error());
            }
            skip(node);
        }
    }

    static void crash(Throwable error) {
        Events.report("crash", new Json().put("failures", Failures.of(error, null)));
    }

    static synchronized Caller caller() {
        if (RUNNING.isEmpty()) {
            return new Caller(null, hasRunner ? "setup" : null);
        }
        Attempt attempt = current();
        return attempt == null ? new Caller(null, null) : new Caller(attempt.name, attempt.phase);
    }

    /** JUnit attaches the errors of later phases to the first one, as suppressed exceptions. */
    private static List<Json> failuresOf(Attempt attempt, Throwable first) {
        String phase = attempt.errorPhases.getOrDefault(first, attempt.phase);
        List<Json> failures = new ArrayList<>(Failures.of(first, phase));
        for (Throwable later : first.getSuppressed()) {
            if (attempt.errorPhases.containsKey(later)) {
                failures.addAll(Failures.of(later, attempt.errorPhases.get(later)));
            }
        }
        return failures;
    }

    private static void end(String name, String outcome, List<Json> failures) {
        ENDED.add(name);
        Events.report("end", new Json().put("test", name).put("outcome", outcome).put("failures", failures));
    }

    private static Attempt attemptOf(Node node) {
        return RUNNING.stream().filter(attempt -> attempt.node.equals(node)).findFirst().orElse(null);
    }

    /** Returns the test of this thread. Any other thread works for the only running test, if there is just one. */
    private static Attempt current() {
        for (Attempt attempt : RUNNING.reversed()) {
            if (attempt.thread == Thread.currentThread()) {
                return attempt;
            }
        }
        return RUNNING.size() == 1 ? RUNNING.getFirst() : null;
    }
}
