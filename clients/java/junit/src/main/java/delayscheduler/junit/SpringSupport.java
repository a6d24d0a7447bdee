package delayscheduler.junit;

import java.util.List;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Connects {@link DelaySchedulerTest} to Spring's test framework, which finds this class in spring.factories. */
final class SpringSupport implements ContextCustomizerFactory {
    /** It is part of the context's cache key, so only classes with equal settings share a context and its scheduler. */
    private record Customizer(DelaySchedulerTest settings) implements ContextCustomizer {
        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
            context.addBeanFactoryPostProcessor(new SchedulerBeans(settings, context));
        }
    }

    @Override
    public ContextCustomizer createContextCustomizer(Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
        DelaySchedulerTest settings = TestContextAnnotationUtils.findMergedAnnotation(testClass, DelaySchedulerTest.class);
        return settings == null ? null : new Customizer(settings);
    }

    /** Says whether Spring resolves the parameter. JUnit refuses one that two extensions resolve. */
    static boolean autowires(ParameterContext parameter, ExtensionContext context) {
        return new SpringExtension().supportsParameter(parameter, context);
    }

    static TestScheduler scheduler(ExtensionContext context) {
        return SpringExtension.getApplicationContext(context).getBean(TestScheduler.class);
    }
}
