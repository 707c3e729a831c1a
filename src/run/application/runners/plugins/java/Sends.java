package elenchus.agent;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketAddress;
import java.nio.channels.SocketChannel;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;

/** Reports who writes to a TCP socket. */
final class Sends {
    private record Send(Tests.Caller caller, List<String> frames, String library) {}

    private static final Send UNKNOWN = new Send(new Tests.Caller(null, null), List.of(), null);
    private static final Map<Object, Send> LAST_SENDS = Collections.synchronizedMap(new WeakHashMap<>());

    private Sends() {}

    static void report(Object socket) throws IOException {
        SocketAddress local = socket instanceof SocketChannel channel
                ? channel.getLocalAddress()
                : ((Socket) socket).getLocalSocketAddress();
        if (!(local instanceof InetSocketAddress address)) {
            return;
        }
        StackTraceElement[] stack = new Throwable().getStackTrace();
        List<String> frames = Frames.of(stack);
        Send send = new Send(Tests.caller(), frames, frames.isEmpty() ? null : Frames.libraryOf(stack));
        Send last = LAST_SENDS.put(socket, send);
        // Nothing is known about the connections of Maven and Gradle themselves, so they cause no events.
        if (send.equals(last == null ? UNKNOWN : last)) {
            return;
        }
        Events.report("send", new Json()
                .put("port", address.getPort())
                .put("test", send.caller().test())
                .put("phase", send.caller().phase())
                .put("frames", frames.isEmpty() ? null : frames)
                .put("library", send.library()));
    }
}
