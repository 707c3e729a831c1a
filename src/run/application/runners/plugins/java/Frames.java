package elenchus.agent;

import java.io.File;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Finds the places of the project's own code in a stack. A frame names only a class and a file, not a path. */
final class Frames {
    private static final int MAX_FRAMES = 12;
    private static final List<String> EXTENSIONS = List.of(".java", ".kt", ".groovy", ".scala");
    private static final List<String> PLATFORM_PACKAGES = List.of("elenchus", "java", "javax", "jdk", "sun");
    private static final List<String> OUTPUT_DIRECTORIES = List.of("build", "node_modules", "target");

    /** The relative paths of the project's sources, by file name. */
    private static final Map<String, List<String>> SOURCES = new HashMap<>();

    static {
        index(new File(System.getenv().getOrDefault("ELENCHUS_PROJECT", ".")), "");
    }

    private Frames() {}

    static List<String> of(StackTraceElement[] stack) {
        List<String> frames = new ArrayList<>();
        for (StackTraceElement frame : stack) {
            String path = pathOf(frame);
            if (path != null && frame.getLineNumber() > 0 && frames.size() < MAX_FRAMES) {
                frames.add(path + ":" + frame.getLineNumber());
            }
        }
        return frames;
    }

    /** Returns the start of the innermost package outside the JDK, or null if that is the project's own. */
    static String libraryOf(StackTraceElement[] stack) {
        for (StackTraceElement frame : stack) {
            String[] parts = frame.getClassName().split("\\.");
            if (pathOf(frame) != null) {
                break;
            }
            if (parts.length > 2 && !PLATFORM_PACKAGES.contains(parts[0])) {
                return parts[0] + "." + parts[1];
            }
        }
        return null;
    }

    /** The directory must match the package, since a library may have a file of the same name. */
    private static String pathOf(StackTraceElement frame) {
        List<String> candidates = SOURCES.get(frame.getFileName());
        if (candidates == null) {
            return null;
        }
        String type = frame.getClassName();
        String suffix = "/" + type.substring(0, type.lastIndexOf('.') + 1).replace('.', '/') + frame.getFileName();
        List<String> paths = candidates.stream().filter(path -> ("/" + path).endsWith(suffix)).toList();
        return paths.size() == 1 ? paths.getFirst() : null;
    }

    private static void index(File directory, String prefix) {
        File[] files = directory.listFiles();
        if (files == null) {
            return;
        }
        for (File file : files) {
            String name = file.getName();
            // Below `src`, a directory named `build` is a package.
            boolean isOutput = OUTPUT_DIRECTORIES.contains(name) && !("/" + prefix).contains("/src/");
            if (EXTENSIONS.stream().anyMatch(name::endsWith) && file.isFile()) {
                SOURCES.computeIfAbsent(name, key -> new ArrayList<>()).add(prefix + name);
            } else if (!isOutput && !name.startsWith(".") && !Files.isSymbolicLink(file.toPath())) {
                index(file, prefix + name + "/");
            }
        }
    }
}
