package elenchus.agent;

import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;

/** Appends events to the file. */
final class Events {
    private static final String PATH = System.getenv("ELENCHUS_TEST_EVENTS");
    private static final long PID = ProcessHandle.current().pid();

    private Events() {}

    static void report(String event, Json fields) {
        String line = fields.put("event", event).put("pid", PID) + "\n";
        // Unlike a channel, a stream also works on a thread that a timeout has interrupted.
        try (FileOutputStream file = new FileOutputStream(PATH, true)) {
            file.write(line.getBytes(StandardCharsets.UTF_8));
        } catch (IOException unwritable) {
            // The tests run without being observed.
        }
    }
}
