package delayscheduler.junit;

import java.util.Objects;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Resolves {@link TestScheduler} parameters. */
final class SchedulerExtension implements ParameterResolver {
    /** JUnit closes it when its test or class ends. Versions before 5.13 need the first interface, and later ones the second. */
    private record Owned(TestScheduler scheduler) implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        @Override
        public void close() {
            scheduler.close();
        }
    }

    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(SchedulerExtension.class);
    /** It is a name because Spring is optional. */
    private static final String SPRING_EXTENSION = "org.springframework.test.context.junit.jupiter.SpringExtension";

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        if (parameter.getParameter().getType() != TestScheduler.class) {
            return false;
        }
        return !usesSpring(context) || !SpringSupport.autowires(parameter, context);
    }

    @Override
    public TestScheduler resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (usesSpring(context)) {
            return SpringSupport.scheduler(context);
        }
        DelaySchedulerTest settings = classes(context)
                .flatMap(type -> AnnotationSupport.findAnnotation(type, DelaySchedulerTest.class).stream())
                .findFirst().orElseThrow();
        return context.getStore(NAMESPACE).getOrComputeIfAbsent(settings, key -> new Owned(TestScheduler.start(key)), Owned.class)
                .scheduler();
    }

    private static boolean usesSpring(ExtensionContext context) {
        return classes(context)
                .flatMap(type -> AnnotationSupport.findRepeatableAnnotations(type, ExtendWith.class).stream())
                .flatMap(extensions -> Stream.of(extensions.value()))
                .anyMatch(extension -> extension.getName().equals(SPRING_EXTENSION));
    }

    /** Returns the test class and, if it is nested, those around it. */
    private static Stream<Class<?>> classes(ExtensionContext context) {
        return Stream.iterate(context, Objects::nonNull, inner -> inner.getParent().orElse(null))
                .flatMap(each -> each.getTestClass().stream());
    }
}
