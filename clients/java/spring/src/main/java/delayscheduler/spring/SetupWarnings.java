package delayscheduler.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.kafka.listener.CommonErrorHandler;
import org.springframework.kafka.listener.adapter.ConsumerRecordMetadata;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.support.MessageHeaderAccessor;

/** Finds the setups that may behave differently with the annotation, depending on what the listener's code does. */
final class SetupWarnings {
    private static final List<Class<?>> WITH_TOPIC = List.of(ConsumerRecord.class, ConsumerRecords.class, ConsumerRecordMetadata.class,
            Message.class, MessageHeaders.class, MessageHeaderAccessor.class);

    private SetupWarnings() { }

    static List<String> of(List<Method> methods, int topics, ScheduledRetry retry, CommonErrorHandler replaced) {
        List<String> warnings = new ArrayList<>();
        List<Parameter> parameters = methods.stream().flatMap(method -> Arrays.stream(method.getParameters())).toList();
        boolean mayBranch = topics > 1 && parameters.stream().anyMatch(SetupWarnings::revealsTopic);
        boolean readsTopic = mayBranch || parameters.stream().anyMatch(SetupWarnings::isTopicHeader);
        if (readsTopic && !retry.businessTopicHeader()) {
            warnings.add("for a retry, RECEIVED_TOPIC and record.topic() name the redelivery topic: "
                    + "set businessTopicHeader = true for the header, and use BusinessTopics.of(record) for a record");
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

    private static boolean isTopicHeader(Parameter parameter) {
        Header header = AnnotatedElementUtils.findMergedAnnotation(parameter, Header.class);
        return header != null && KafkaHeaders.RECEIVED_TOPIC.equals(header.name().isEmpty() ? parameter.getName() : header.name());
    }

    private static boolean revealsTopic(Parameter parameter) {
        ResolvableType type = ResolvableType.forType(parameter.getParameterizedType());
        Class<?> element = (type.toClass() == List.class ? type.getGeneric(0) : type).toClass();
        return parameter.isAnnotationPresent(Headers.class) || WITH_TOPIC.stream().anyMatch(known -> known.isAssignableFrom(element));
    }
}
