package delayscheduler.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.util.Arrays;
import java.util.List;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.kafka.listener.adapter.ConsumerRecordMetadata;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.Message;
import org.springframework.messaging.MessageHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;
import org.springframework.messaging.support.MessageHeaderAccessor;

/**
 * How a listener's parameters show it the topic of a record.
 *
 * @param header it takes the RECEIVED_TOPIC header
 * @param allHeaders it takes a message or all headers
 * @param record it takes a record or its metadata, which businessTopicHeader does not change
 */
record TopicParameters(boolean header, boolean allHeaders, boolean record) {
    /** Says what a listener that sees the topic must choose from. */
    static final String CHOICES = "for a retry, RECEIVED_TOPIC and record.topic() name the redelivery topic: "
            + "set businessTopicHeader = true and read only the header, "
            + "or set expectsRedeliveryTopic = true and get the business topic from BusinessTopics.of";

    private static final List<Class<?>> MESSAGES = List.of(Message.class, MessageHeaders.class, MessageHeaderAccessor.class);
    private static final List<Class<?>> RECORDS = List.of(ConsumerRecord.class, ConsumerRecords.class, ConsumerRecordMetadata.class);

    static TopicParameters of(List<Method> methods) {
        List<Parameter> all = methods.stream().flatMap(method -> Arrays.stream(method.getParameters())).toList();
        return new TopicParameters(all.stream().anyMatch(TopicParameters::isTopicHeader),
                all.stream().anyMatch(parameter -> parameter.isAnnotationPresent(Headers.class) || isOneOf(parameter, MESSAGES)),
                all.stream().anyMatch(parameter -> isOneOf(parameter, RECORDS)));
    }

    /** Says whether the listener can see a redelivery topic that it does not expect. */
    boolean mayMislead(ScheduledRetry retry) {
        boolean inHeader = (header || allHeaders) && !retry.businessTopicHeader();
        return (record || inHeader) && !retry.expectsRedeliveryTopic();
    }

    private static boolean isTopicHeader(Parameter parameter) {
        Header header = AnnotatedElementUtils.findMergedAnnotation(parameter, Header.class);
        return header != null && KafkaHeaders.RECEIVED_TOPIC.equals(header.name().isEmpty() ? parameter.getName() : header.name());
    }

    private static boolean isOneOf(Parameter parameter, List<Class<?>> types) {
        ResolvableType type = ResolvableType.forType(parameter.getParameterizedType());
        Class<?> element = (type.toClass() == List.class ? type.getGeneric(0) : type).toClass();
        return types.stream().anyMatch(known -> known.isAssignableFrom(element));
    }
}
