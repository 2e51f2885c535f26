package kaas.adapter;

import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.UniqueId;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs the tests that test_jvm.ts asks for. The fields of each line are separated by tabs.
 *
 * <p>A line of input has a class, a method or nothing, and the folder for the logs. The output then has a line for each
 * test, with its method, its outcome and the reason. The last line is `done`, or `done, exiting` if the tests have left
 * threads behind that would disturb further tests.
 */
public final class TestRunner implements TestExecutionListener {
    private static final String CLIENT_THREADS =
        "kafka-(producer|admin|coordinator).*|consumer_background.*|.*StreamThread.*|DistributedHerder.*";
    private static final PrintStream RESULTS = System.out;

    /** For the logs of the running tests and their brokers. */
    static volatile Path logFolder;
    private static volatile OutputStream log = OutputStream.nullOutputStream();

    public static void main(String[] args) throws Exception {
        redirectOutputToLog();
        var launcher = LauncherFactory.create();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] fields = line.split("\t");
            logFolder = Files.createDirectories(Path.of(fields[2]));
            var selectors = selectorsOf(fields[0], fields[1]);
            var request = LauncherDiscoveryRequestBuilder.request().selectors(selectors).build();
            try (var file = new FileOutputStream(logFolder.resolve("test.log").toFile())) {
                log = file;
                RunningTest.begin();
                launcher.execute(request, new TestRunner());
                log = OutputStream.nullOutputStream();
            }
            Thread.interrupted();
            Cluster.removeAll();
            boolean hasLeaked = Thread.getAllStackTraces().keySet().stream()
                .anyMatch(thread -> thread.getName().matches(CLIENT_THREADS));
            RESULTS.println(hasLeaked ? "done, exiting" : "done");
            if (hasLeaked) break;
        }
        // The shutdown hooks of Connect can hang.
        Runtime.getRuntime().halt(0);
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        if (!test.isTest()) return;
        System.out.println("=== " + nameOf(test) + ": " + test.getDisplayName());
        RunningTest.begin();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        report(test, new RunningTest.Outcome("skipped", "Kafka has disabled it"));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        // JUnit ends a test at its time limit with an interrupt, which must not reach the next test.
        Thread.interrupted();
        result.getThrowable().ifPresent(Throwable::printStackTrace);
        var brokerFailure = RunningTest.takeBrokerFailure();
        if (brokerFailure.isPresent()) {
            report(test, brokerFailure.get());
            return;
        }
        switch (result.getStatus()) {
            case FAILED -> report(test, RunningTest.failed(describe(result.getThrowable().orElseThrow())));
            case ABORTED -> report(test, new RunningTest.Outcome("skipped", "it skips itself"));
            case SUCCESSFUL -> {
                if (test.isTest()) report(test, RunningTest.passed());
            }
        }
    }

    private static List<? extends DiscoverySelector> selectorsOf(String className, String methodName) throws Exception {
        Class<?> type = Class.forName(className, false, TestRunner.class.getClassLoader());
        if (methodName.isEmpty()) return List.of(DiscoverySelectors.selectClass(type));
        return ReflectionSupport.findMethods(type, m -> m.getName().equals(methodName), HierarchyTraversalMode.TOP_DOWN)
            .stream().map(method -> DiscoverySelectors.selectMethod(type, method)).toList();
    }

    private static void report(TestIdentifier test, RunningTest.Outcome outcome) {
        RESULTS.println(String.join("\t", nameOf(test), outcome.kind(), outcome.reason().replaceAll("\\s+", " ")));
    }

    /** Returns a name such as `testSeek#2` for a test with parameters, and nothing for a whole class. */
    private static String nameOf(TestIdentifier test) {
        String method = test.getSource().orElse(null) instanceof MethodSource source ? source.getMethodName() : "";
        return method + test.getUniqueIdObject().getSegments().stream()
            .map(UniqueId.Segment::getValue)
            .filter(value -> value.startsWith("#"))
            .collect(Collectors.joining());
    }

    /** Returns the line of the test at which it failed, and the error with its root cause. */
    private static String describe(Throwable failure) {
        String place = Arrays.stream(failure.getStackTrace())
            .filter(frame -> String.valueOf(frame.getFileName()).matches(".*Test\\.\\w+"))
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber() + ": ")
            .findFirst().orElse("");
        Throwable cause = failure;
        while (cause.getCause() != null) cause = cause.getCause();
        return place + (cause == failure ? "" : failure.getClass().getSimpleName() + ", caused by ") + cause;
    }

    /** Log4j keeps the first System.out that it sees, so one stream must serve all log files. */
    private static void redirectOutputToLog() {
        var stream = new PrintStream(new OutputStream() {
            @Override
            public void write(int b) throws IOException {
                log.write(b);
            }

            @Override
            public void write(byte[] bytes, int offset, int length) throws IOException {
                log.write(bytes, offset, length);
            }
        }, true);
        System.setOut(stream);
        System.setErr(stream);
    }
}
