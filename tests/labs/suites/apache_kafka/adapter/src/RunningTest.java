package kaas.adapter;

import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/** What the adapter has noticed about the running test. An exception would not do, because tests may swallow it. */
final class RunningTest {
    /** An outcome of results.ts, and its reason. */
    record Outcome(String kind, String reason) { }

    private static final AtomicReference<Outcome> EXCUSE = new AtomicReference<>();
    private static final AtomicReference<String> SKIPPED_CHECK = new AtomicReference<>();
    private static final AtomicReference<String> BROKER_FAILURE = new AtomicReference<>();
    private static volatile boolean hadBroker;

    static void begin() {
        EXCUSE.set(null);
        SKIPPED_CHECK.set(null);
        hadBroker = Cluster.hasRunningBroker();
    }

    /** The test's result says nothing about kaas. The first excuse counts. */
    static void excuse(String kind, String reason) {
        EXCUSE.compareAndSet(null, new Outcome(kind, reason));
    }

    static void skipCheck(String check) {
        SKIPPED_CHECK.compareAndSet(null, check);
    }

    static void noteBroker() {
        hadBroker = true;
    }

    /** A broker has not started, or has exited by itself. Nothing excuses that. */
    static void noteBrokerFailure(String what) {
        BROKER_FAILURE.compareAndSet(null, what);
    }

    /** Returns a failure of a broker once. It can also come between the tests of a class. */
    static Optional<Outcome> takeBrokerFailure() {
        return Optional.ofNullable(BROKER_FAILURE.getAndSet(null)).map(what -> new Outcome("broker failed", what));
    }

    static Outcome passed() {
        if (EXCUSE.get() != null) return EXCUSE.get();
        if (!hadBroker && !Replacements.WITH_KAFKA) return new Outcome("internals", "starts no broker");
        if (SKIPPED_CHECK.get() != null) return new Outcome("passed in part", SKIPPED_CHECK.get());
        return new Outcome("passed", "");
    }

    static Outcome failed(String reason) {
        return EXCUSE.get() != null ? EXCUSE.get() : new Outcome("failed", reason);
    }
}
