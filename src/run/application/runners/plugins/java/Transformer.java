package elenchus.agent;

import static java.lang.constant.ConstantDescs.CD_Object;
import static java.lang.constant.ConstantDescs.CD_void;

import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassHierarchyResolver;
import java.lang.classfile.ClassModel;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeBuilder;
import java.lang.classfile.CodeElement;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.MethodModel;
import java.lang.constant.ClassDesc;
import java.lang.constant.MethodTypeDesc;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.reflect.AccessFlag;
import java.security.ProtectionDomain;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/**
 * Inserts calls to {@link Hooks} at the start of a few methods of JUnit and of the JDK's sockets.
 *
 * <p>A listener for the service loader would need JUnit at compile time, and would fail the run wherever JUnit has its
 * own class loader. Here, a class that lacks the expected methods just stays as it is.
 */
public final class Transformer implements ClassFileTransformer {
    /** A value that a hook receives. */
    private enum Operand { THIS, FIRST_ARGUMENT, SECOND_ARGUMENT, PARENT_SOCKET }

    /** A call to {@code hook} in each {@code method} whose descriptor starts with {@code signature}. */
    private record Probe(String method, String signature, String hook, Operand... operands) {
        boolean matches(MethodModel model) {
            return model.methodName().equalsString(method)
                    && model.methodType().stringValue().startsWith(signature)
                    && !model.flags().has(AccessFlag.STATIC);
        }
    }

    private static final String DESCRIPTOR = "(Lorg/junit/platform/engine/TestDescriptor;";
    private static final String RESULT = "Lorg/junit/platform/engine/TestExecutionResult;";

    private static final Map<String, List<Probe>> PROBES = Map.of(
            "org/junit/platform/launcher/core/ExecutionListenerAdapter", List.of(
                    new Probe("executionStarted", DESCRIPTOR, "started", Operand.FIRST_ARGUMENT),
                    new Probe("executionSkipped", DESCRIPTOR, "skipped", Operand.FIRST_ARGUMENT),
                    new Probe("executionFinished", DESCRIPTOR + RESULT, "finished",
                            Operand.FIRST_ARGUMENT, Operand.SECOND_ARGUMENT)),
            "org/junit/jupiter/engine/descriptor/TestMethodTestDescriptor", List.of(
                    new Probe("invokeBeforeEachCallbacks", "(", "setUp", Operand.THIS),
                    new Probe("invokeTestMethod", "(", "call", Operand.THIS),
                    new Probe("invokeAfterTestExecutionCallbacks", "(", "tearDown", Operand.THIS),
                    new Probe("invokeAfterEachMethods", "(", "tearDown", Operand.THIS)),
            "org/junit/platform/engine/support/hierarchical/ThrowableCollector", List.of(
                    new Probe("add", "(Ljava/lang/Throwable;", "thrown", Operand.FIRST_ARGUMENT)),
            "java/net/Socket$SocketOutputStream", List.of(
                    new Probe("write", "([BII)", "sending", Operand.PARENT_SOCKET)),
            "sun/nio/ch/SocketChannelImpl", List.of(
                    new Probe("write", "(", "sending", Operand.THIS),
                    new Probe("blockingWriteFully", "(", "sending", Operand.THIS)));

    private Transformer() {}

    /** Starts to observe this JVM. It must be called on the main thread. */
    public static void install(Instrumentation instrumentation) {
        instrumentation.addTransformer(new Transformer());
        Thread.currentThread().setUncaughtExceptionHandler(new Hooks.CrashHandler());
    }

    /** The JVM ignores an exception from this method, and loads the original class. */
    @Override
    public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] code) {
        List<Probe> probes = name == null ? null : PROBES.get(name);
        if (probes == null || !canSeeHooks(loader)) {
            return null;
        }
        ClassHierarchyResolver resolver = ClassHierarchyResolver.defaultResolver();
        if (loader != null) {
            resolver = ClassHierarchyResolver.ofResourceParsing(loader).orElse(resolver);
        }
        ClassFile classFile = ClassFile.of(ClassFile.ClassHierarchyResolverOption.of(resolver));
        ClassModel model = classFile.parse(code);
        if (!probes.stream().allMatch(probe -> fits(probe, model))) {
            return null;
        }
        ClassTransform transform = ClassTransform.ACCEPT_ALL;
        for (Probe probe : probes) {
            CodeTransform prologue = new Prologue(probe, model.thisClass().asSymbol());
            transform = transform.andThen(ClassTransform.transformingMethodBodies(probe::matches, prologue));
        }
        return classFile.transformClass(model, transform);
    }

    /** A class loader may hide the boot class path, as those of OSGi do. */
    private static boolean canSeeHooks(ClassLoader loader) {
        try {
            return Class.forName(Hooks.class.getName(), false, loader) == Hooks.class;
        } catch (ClassNotFoundException hidden) {
            return false;
        }
    }

    private static boolean fits(Probe probe, ClassModel model) {
        boolean needsParent = List.of(probe.operands()).contains(Operand.PARENT_SOCKET);
        boolean hasParent = model.fields().stream().anyMatch(field ->
                field.fieldName().equalsString("parent") && field.fieldType().equalsString("Ljava/net/Socket;"));
        return (hasParent || !needsParent) && model.methods().stream().anyMatch(probe::matches);
    }

    private record Prologue(Probe probe, ClassDesc owner) implements CodeTransform {
        @Override
        public void atStart(CodeBuilder code) {
            for (Operand operand : probe.operands()) {
                switch (operand) {
                    case THIS -> code.aload(0);
                    case FIRST_ARGUMENT -> code.aload(1);
                    case SECOND_ARGUMENT -> code.aload(2);
                    case PARENT_SOCKET -> code.aload(0).getfield(owner, "parent", ClassDesc.of("java.net.Socket"));
                }
            }
            MethodTypeDesc type = MethodTypeDesc.of(CD_void, Collections.nCopies(probe.operands().length, CD_Object));
            code.invokestatic(ClassDesc.of(Hooks.class.getName()), probe.hook(), type);
        }

        @Override
        public void accept(CodeBuilder code, CodeElement element) {
            code.with(element);
        }
    }
}
