import java.io.PrintWriter;
import java.nio.file.Path;
import java.util.Set;
import org.junit.platform.engine.discovery.ClassNameFilter;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;

/** Runs the tests in a directory of classes a number of times, and stops at the first run with a failure. */
public class Repeat {
    public static void main(String[] args) {
        var request = LauncherDiscoveryRequestBuilder.request()
                .selectors(DiscoverySelectors.selectClasspathRoots(Set.of(Path.of(args[1]))))
                .filters(ClassNameFilter.includeClassNamePatterns(".*Test"))
                .configurationParameter("junit.jupiter.testclass.order.default", "org.junit.jupiter.api.ClassOrderer$ClassName")
                .build();
        long passed = 0;
        for (int run = 1; run <= Integer.parseInt(args[0]); run++) {
            var listener = new SummaryGeneratingListener();
            LauncherFactory.create().execute(request, listener);
            var summary = listener.getSummary();
            if (summary.getTotalFailureCount() > 0 || summary.getTestsSucceededCount() == 0) {
                System.out.println("run " + run + " failed");
                summary.printFailuresTo(new PrintWriter(System.out, true), 30);
                System.exit(1);
            }
            passed += summary.getTestsSucceededCount();
        }
        System.out.println("passed: " + passed);
        System.exit(0); // Spring's cached contexts close only now.
    }
}
