package delayscheduler.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.springframework.kafka.listener.CommonErrorHandler;

/** Finds the setups that may behave differently with the annotation, depending on what the listener's code does. */
final class SetupWarnings {
    private SetupWarnings() { }

    static List<String> of(List<Method> methods, ScheduledRetry retry, CommonErrorHandler replaced) {
        List<String> warnings = new ArrayList<>();
        if (TopicParameters.of(methods).header() && !retry.businessTopicHeader() && !retry.expectsRedeliveryTopic()) {
            warnings.add(TopicParameters.CHOICES);
        }
        if (replaced != null) {
            warnings.add("the error handler " + replaced.getClass().getName() + " does not apply to this listener: "
                    + "list the errors that must not be retried in permanent");
        }
        if (methods.stream().anyMatch(method -> method.getReturnType() == Object.class)) {
            warnings.add("it returns Object, and the failure of a returned future is not retried: declare the result's type");
        }
        return warnings;
    }
}
