package elenchus.agent;

/**
 * The methods that the instrumented classes call. They take plain objects, because the boot class loader does not know
 * JUnit's types, and they never throw.
 */
public final class Hooks {
    private Hooks() {}

    private interface Action {
        void run() throws Exception;
    }

    /** Reports the exception that ends the main thread, and passes it on as the JVM would. */
    static final class CrashHandler implements Thread.UncaughtExceptionHandler {
        @Override
        public void uncaughtException(Thread thread, Throwable error) {
            safely(() -> Tests.crash(error));
            thread.getThreadGroup().uncaughtException(thread, error);
        }
    }

    /** An engine, a class or a test starts. */
    public static void started(Object descriptor) {
        safely(() -> Tests.start(new Node(descriptor)));
    }

    /** A class or a test is disabled. */
    public static void skipped(Object descriptor) {
        safely(() -> Tests.skip(new Node(descriptor)));
    }

    /** An engine, a class or a test has finished. */
    public static void finished(Object descriptor, Object result) {
        safely(() -> Tests.finish(new Node(descriptor), Node.Result.of(result)));
    }

    /** Jupiter begins to set up a test. */
    public static void setUp(Object descriptor) {
        safely(() -> Tests.enter(new Node(descriptor), "setup"));
    }

    /** Jupiter calls a test method. */
    public static void call(Object descriptor) {
        safely(() -> Tests.enter(new Node(descriptor), "call"));
    }

    /** Jupiter begins to tear down a test. */
    public static void tearDown(Object descriptor) {
        safely(() -> Tests.enter(new Node(descriptor), "teardown"));
    }

    /** JUnit has caught an exception. */
    public static void thrown(Object error) {
        safely(() -> Tests.recordPhase((Throwable) error));
    }

    /** A socket or a socket channel is about to write. */
    public static void sending(Object socket) {
        safely(() -> Sends.report(socket));
    }

    private static void safely(Action action) {
        try {
            action.run();
        } catch (Exception | LinkageError ignored) {
            // A plugin must never change the result of a test.
        }
    }
}
