package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.listener.adapter.ConsumerRecordMetadata;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.Headers;

/** A listener of several topics starts only if it cannot mistake the topic of a retry. */
class SeveralTopicsTest {
    static class TopicHeader {
        @ScheduledRetry
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) { }
    }

    static class AllHeaders {
        @ScheduledRetry
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value, @Headers Map<String, Object> headers) { }
    }

    static class Messages {
        @ScheduledRetry
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(List<Message<String>> messages) { }
    }

    static class WholeRecord {
        @ScheduledRetry
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(ConsumerRecord<String, String> record) { }
    }

    static class RecordWithHeaderOption {
        @ScheduledRetry(businessTopicHeader = true)
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(ConsumerRecord<String, String> record) { }
    }

    static class MetadataWithHeaderOption {
        @ScheduledRetry(businessTopicHeader = true)
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value, ConsumerRecordMetadata metadata) { }
    }

    static class BusinessHeader {
        @ScheduledRetry(businessTopicHeader = true)
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) { }
    }

    static class ExpectedHeader {
        @ScheduledRetry(expectsRedeliveryTopic = true)
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) { }
    }

    static class ExpectedRecord {
        @ScheduledRetry(expectsRedeliveryTopic = true)
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(ConsumerRecord<String, String> record) { }
    }

    static class ValueOnly {
        @ScheduledRetry
        @KafkaListener(topics = {"payments", "refunds"}, groupId = "billing")
        void on(String value) { }
    }

    static class OneTopic {
        @ScheduledRetry
        @KafkaListener(topics = "payments", groupId = "billing")
        void on(ConsumerRecord<String, String> record, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) { }
    }

    @Test
    void listenerThatSeesTopicIsRefused() {
        for (Class<?> listener : List.of(TopicHeader.class, AllHeaders.class, Messages.class, WholeRecord.class)) {
            SetupTest.refused(listener, "businessTopicHeader = true", factory -> { });
            SetupTest.refused(listener, "expectsRedeliveryTopic = true", factory -> { });
        }
    }

    @Test
    void headerOptionDoesNotCoverRecord() {
        SetupTest.refused(RecordWithHeaderOption.class, "BusinessTopics.of", factory -> { });
        SetupTest.refused(MetadataWithHeaderOption.class, "BusinessTopics.of", factory -> { });
    }

    @Test
    void otherListenersStart() {
        for (Class<?> type : List.of(BusinessHeader.class, ExpectedHeader.class, ExpectedRecord.class, ValueOnly.class, OneTopic.class)) {
            try (var context = SetupTest.start(type, factory -> { })) {
                assertEquals(1, context.getBean(KafkaListenerEndpointRegistry.class).getListenerContainers().size());
            }
        }
    }
}
