package delayscheduler.junit;

import java.time.Clock;
import java.time.InstantSource;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.BeanDefinitionRegistryPostProcessor;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;

/** Starts a scheduler for an application context, and gives the context its address and its clock. */
final class SchedulerBeans implements BeanDefinitionRegistryPostProcessor {
    private static final String SCHEDULER_BEAN = "delaySchedulerTestScheduler";
    /** The starter reads the time from the bean with this name. */
    private static final String CLOCK_BEAN = "delaySchedulerClock";
    /** Each client's own address takes precedence over the common one, and could name a real cluster. */
    private static final List<String> KAFKA_PREFIXES = List.of(
            "spring.kafka.", "spring.kafka.consumer.", "spring.kafka.producer.", "spring.kafka.admin.", "spring.kafka.streams.");
    private static final Map<String, Object> DEFAULTS = Map.of(
            "spring.kafka.consumer.auto-offset-reset", "earliest", // A test may write before the listener has joined its group.
            "spring.kafka.admin.auto-create", "false"); // The broker creates topics on first use, and refuses more than one replica.

    private final DelaySchedulerTest settings;
    private final ConfigurableApplicationContext context;
    private TestScheduler scheduler;

    SchedulerBeans(DelaySchedulerTest settings, ConfigurableApplicationContext context) {
        this.settings = settings;
        this.context = context;
    }

    /** Runs first in the refresh: conditions see the properties, and a context that fails to start stops the scheduler. */
    @Override
    public void postProcessBeanDefinitionRegistry(BeanDefinitionRegistry registry) {
        scheduler = TestScheduler.start(settings);
        var beans = (DefaultListableBeanFactory) context.getBeanFactory();
        // Beans are destroyed in reverse order, so the Kafka clients close while the broker still runs.
        beans.registerDisposableBean(SCHEDULER_BEAN, scheduler::close);
        beans.registerSingleton(SCHEDULER_BEAN, scheduler);

        Map<String, Object> addresses = new HashMap<>();
        KAFKA_PREFIXES.forEach(prefix -> addresses.put(prefix + "bootstrap-servers", scheduler.bootstrapServers()));
        MutablePropertySources properties = context.getEnvironment().getPropertySources();
        properties.addFirst(new MapPropertySource("delaySchedulerTest", addresses));
        properties.addLast(new MapPropertySource("delaySchedulerTestDefaults", DEFAULTS));
    }

    /** Runs once the application's beans are defined. Its clocks keep their names, qualifiers and zones. */
    @Override
    public void postProcessBeanFactory(ConfigurableListableBeanFactory beans) {
        List<String> clocks = Stream.of(beans.getBeanNamesForType(InstantSource.class, true, false))
                .filter(name -> isReplaceable(beans.getType(name, false))).toList();
        beans.addBeanPostProcessor(new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (!(bean instanceof InstantSource) || !clocks.contains(name)) {
                    return bean;
                }
                return bean instanceof Clock own ? scheduler.clock().withZone(own.getZone()) : scheduler.clock();
            }
        });
        if (!beans.containsBean(CLOCK_BEAN)) {
            var clock = new RootBeanDefinition(Clock.class, scheduler::clock);
            clock.setFallback(true); // It must not make the injection of the application's own clock ambiguous.
            ((BeanDefinitionRegistry) beans).registerBeanDefinition(CLOCK_BEAN, clock);
        }
    }

    /** A bean that is declared as a subclass of Clock may be injected as one. */
    private static boolean isReplaceable(Class<?> declared) {
        return declared == Clock.class || declared == InstantSource.class;
    }
}
