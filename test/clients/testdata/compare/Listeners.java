package compare;

import delayscheduler.spring.BusinessTopics;
import delayscheduler.spring.ScheduledRetry;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.TopicPartition;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.kafka.annotation.KafkaHandler;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.ConsumerSeekAware;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.SendTo;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** One listener for each setup. The test also compiles this file without its lines that begin with the starter's annotation. */
@Component
@ScheduledRetry(quickPauseMs = 1, permanent = IllegalArgumentException.class)
public class Listeners {
    static final String TEXT = "value.deserializer=org.apache.kafka.common.serialization.StringDeserializer";
    static final String TOLERANT = "value.deserializer=org.springframework.kafka.support.serializer.ErrorHandlingDeserializer";
    static final String DELEGATE = "spring.deserializer.value.delegate.class=compare.Payment$Reader";

    private final String prefix;
    private final BusinessTopics topics;
    private final TransactionTemplate transactions;

    Listeners(@Value("${p}") String prefix, BusinessTopics topics, Ledger ledger) {
        this.prefix = prefix;
        this.topics = topics;
        this.transactions = new TransactionTemplate(ledger);
    }

    private String setup(String topic) {
        return topic.substring(prefix.length() + 1);
    }

    /** Names the payment that fails. */
    private static void each(List<Payment> payments, Consumer<Payment> charge) {
        for (int i = 0; i < payments.size(); i++) {
            try {
                charge.accept(payments.get(i));
            } catch (RuntimeException e) {
                throw new BatchListenerFailedException("failed", e, i);
            }
        }
    }

    @KafkaListener(id = "plain", topics = "${p}-plain", groupId = "${p}-plain")
    public void plain(Payment payment) {
        payment.charge("plain");
    }

    @KafkaListener(id = "ack-record", topics = "${p}-ack-record", groupId = "${p}-ack-record")
    public void ackRecord(Payment payment) {
        payment.charge("ack-record");
    }

    @KafkaListener(id = "ack-time", topics = "${p}-ack-time", groupId = "${p}-ack-time")
    public void ackTime(Payment payment) {
        payment.charge("ack-time");
    }

    @KafkaListener(id = "concurrent", topics = "${p}-concurrent", groupId = "${p}-concurrent", concurrency = "2")
    public void concurrent(Payment payment) {
        payment.charge("concurrent");
    }

    @KafkaListener(id = "latest", topics = "${p}-latest", groupId = "${p}-latest", properties = "auto.offset.reset=latest")
    public void latest(Payment payment) {
        payment.charge("latest");
    }

    @KafkaListener(id = "rewind", topics = "${p}-rewind", groupId = "${p}-rewind")
    public void rewind(Payment payment) {
        payment.charge("rewind");
    }

    @KafkaListener(id = "interceptor", topics = "${p}-interceptor", groupId = "${p}-interceptor")
    public void interceptor(Payment payment) {
        payment.charge("interceptor");
    }

    @KafkaListener(id = "interceptor-seen", topics = "${p}-interceptor-seen", groupId = "${p}-interceptor-seen")
    public void interceptorSeen(Payment payment) {
        payment.charge("interceptor-seen");
    }

    @KafkaListener(id = "filter", topics = "${p}-filter", groupId = "${p}-filter", filter = "notSecond")
    public void filter(Payment payment) {
        payment.charge("filter");
    }

    @KafkaListener(id = "filter-seen", topics = "${p}-filter-seen", groupId = "${p}-filter-seen", filter = "notSeen")
    public void filterSeen(Payment payment) {
        payment.charge("filter-seen");
    }

    @KafkaListener(id = "advice", topics = "${p}-advice", groupId = "${p}-advice")
    public void advice(Payment payment) {
        payment.charge("advice");
    }

    @KafkaListener(id = "error-handler", topics = "${p}-error-handler", groupId = "${p}-error-handler", errorHandler = "forgiveBlip")
    public void errorHandler(Payment payment) {
        payment.charge("error-handler");
    }

    @KafkaListener(id = "converter", topics = "${p}-converter", groupId = "${p}-converter",
            containerFactory = "converting", properties = TEXT)
    public void converter(Payment payment) {
        payment.charge("converter");
    }

    @KafkaListener(id = "post-processor", topics = "${p}-post-processor", groupId = "${p}-post-processor",
            containerFactory = "postProcessed")
    public void postProcessor(Payment payment) {
        payment.charge("post-processor");
    }

    @Transactional
    @KafkaListener(id = "tx", topics = "${p}-tx", groupId = "${p}-tx")
    public void tx(Payment payment) {
        payment.charge("tx");
    }

    @KafkaListener(id = "observed", topics = "${p}-observed", groupId = "${p}-observed")
    public void observed(Payment payment) {
        payment.charge("observed");
    }

    @KafkaListener(id = "observed-filter", topics = "${p}-observed-filter", groupId = "${p}-observed-filter", filter = "notSecond")
    public void observedFilter(Payment payment) {
        payment.charge("observed-filter");
    }

    @KafkaListener(id = "undecodable", topics = "${p}-undecodable", groupId = "${p}-undecodable", properties = {TOLERANT, DELEGATE})
    public void undecodable(Payment payment) {
        payment.charge("undecodable");
    }

    @KafkaListener(id = "headers", topics = "${p}-headers", groupId = "${p}-headers", info = "headers")
    public void headers(Payment payment, @Header(KafkaHeaders.DELIVERY_ATTEMPT) int attempt,
            @Header(KafkaHeaders.LISTENER_INFO) String info) {
        boolean counted = attempt == (payment.id.equals("blip") ? 2 : 1) || payment.id.equals("flaky");
        String entry = payment.withFee(info);
        Ledger.book(info + " " + (counted ? entry : "attempt " + attempt));
    }

    @SendTo("${p}-replies")
    @KafkaListener(id = "reply", topics = "${p}-reply", groupId = "${p}-reply")
    public String reply(Payment payment) {
        return payment.withFee("reply");
    }

    @KafkaListener(id = "replies", topics = "${p}-replies", groupId = "${p}-replies", properties = TEXT)
    public void replies(String entry) {
        Ledger.book("reply " + entry);
    }

    @ScheduledRetry(quickPauseMs = 1, businessTopicHeader = true)
    @KafkaListener(id = "topic-header", topics = {"${p}-topic-header", "${p}-other"}, groupId = "${p}-topic-header")
    public void topicHeader(Payment payment, @Header(KafkaHeaders.RECEIVED_TOPIC) String topic) {
        payment.charge(setup(topic));
    }

    @ScheduledRetry(quickPauseMs = 1, expectsRedeliveryTopic = true)
    @KafkaListener(id = "topic-accessor", topics = {"${p}-topic-accessor", "${p}-other"}, groupId = "${p}-topic-accessor")
    public void topicAccessor(ConsumerRecord<String, Payment> record) {
        record.value().charge(setup(topics.of(record)));
    }

    @KafkaListener(id = "batch", topics = "${p}-batch", groupId = "${p}-batch", batch = "true")
    public void batch(List<Payment> payments) {
        each(payments, payment -> payment.charge("batch"));
    }

    @KafkaListener(id = "batch-interceptor", topics = "${p}-batch-interceptor", groupId = "${p}-batch-interceptor", batch = "true")
    public void batchInterceptor(List<Payment> payments) {
        each(payments, payment -> payment.charge("batch-interceptor"));
    }

    @KafkaListener(id = "batch-filter", topics = "${p}-batch-filter", groupId = "${p}-batch-filter", batch = "true", filter = "notSecond")
    public void batchFilter(List<Payment> payments) {
        each(payments, payment -> payment.charge("batch-filter"));
    }

    @KafkaListener(id = "batch-converter", topics = "${p}-batch-converter", groupId = "${p}-batch-converter",
            batch = "true", containerFactory = "converting", properties = TEXT)
    public void batchConverter(List<Payment> payments) {
        each(payments, payment -> Optional.ofNullable(payment).ifPresent(converted -> converted.charge("batch-converter")));
    }

    @KafkaListener(id = "batch-adapter", topics = "${p}-batch-adapter", groupId = "${p}-batch-adapter",
            batch = "true", containerFactory = "oneByOne")
    public void batchAdapter(Payment payment) {
        payment.charge("batch-adapter");
    }

    @ScheduledRetry(quickPauseMs = 1, businessTopicHeader = true)
    @KafkaListener(id = "batch-topics", topics = {"${p}-batch-topics", "${p}-other"}, groupId = "${p}-batch-topics", batch = "true")
    public void batchTopics(List<Payment> payments, @Header(KafkaHeaders.RECEIVED_TOPIC) List<String> received) {
        each(payments, payment -> payment.charge(setup(received.get(payments.indexOf(payment)))));
    }

    @KafkaListener(id = "poll-result", topics = "${p}-poll-result", groupId = "${p}-poll-result", batch = "true")
    public void pollResult(ConsumerRecords<String, Payment> records) {
        List<Payment> payments = new ArrayList<>();
        records.forEach(record -> payments.add(record.value()));
        each(payments, payment -> payment.charge("poll-result"));
    }

    @Transactional
    @KafkaListener(id = "tx-batch", topics = "${p}-tx-batch", groupId = "${p}-tx-batch", batch = "true")
    public void txBatch(List<Payment> payments) {
        each(payments, payment -> payment.charge("tx-batch"));
    }

    @KafkaListener(id = "tx-advice", topics = "${p}-tx-advice", groupId = "${p}-tx-advice", batch = "true")
    public void txAdvice(List<Payment> payments) {
        each(payments, payment -> payment.charge("tx-advice"));
    }

    @Transactional(noRollbackFor = BatchListenerFailedException.class)
    @KafkaListener(id = "tx-kept", topics = "${p}-tx-kept", groupId = "${p}-tx-kept", batch = "true")
    public void txKept(List<Payment> payments) {
        each(payments, payment -> payment.charge("tx-kept"));
    }

    @Transactional
    @KafkaListener(id = "tx-unnamed", topics = "${p}-tx-unnamed", groupId = "${p}-tx-unnamed", batch = "true")
    public void txUnnamed(List<Payment> payments) {
        payments.forEach(payment -> payment.charge("tx-unnamed"));
    }

    @Transactional
    @KafkaListener(id = "tx-seen", topics = "${p}-tx-seen", groupId = "${p}-tx-seen", batch = "true", filter = "notSeen")
    public void txSeen(List<Payment> payments) {
        payments.forEach(payment -> payment.charge("tx-seen"));
    }

    @KafkaListener(id = "tx-inner", topics = "${p}-tx-inner", groupId = "${p}-tx-inner", batch = "true")
    public void txInner(List<Payment> payments) {
        transactions.executeWithoutResult(status -> each(payments, payment -> payment.charge("tx-inner")));
    }

    @KafkaListener(id = "tx-each", topics = "${p}-tx-each", groupId = "${p}-tx-each", batch = "true")
    public void txEach(List<Payment> payments) {
        each(payments, payment -> transactions.executeWithoutResult(status -> payment.charge("tx-each")));
    }

    @KafkaListener(id = "tx-wrapped", topics = "${p}-tx-wrapped", groupId = "${p}-tx-wrapped", batch = "true")
    public void txWrapped(List<Payment> payments) {
        nameAfterRollback(transactions, payments, "tx-wrapped");
    }

    @KafkaListener(id = "tx-no-bean", topics = "${p}-tx-no-bean", groupId = "${p}-tx-no-bean", batch = "true")
    public void txNoBean(List<Payment> payments) {
        nameAfterRollback(new TransactionTemplate(new Ledger()), payments, "tx-no-bean");
    }

    /** Charges all payments in one transaction, and names the one that failed outside it. */
    private static void nameAfterRollback(TransactionTemplate transaction, List<Payment> payments, String setup) {
        List<Payment> charged = new ArrayList<>();
        try {
            transaction.executeWithoutResult(status -> payments.forEach(payment -> {
                payment.charge(setup);
                charged.add(payment);
            }));
        } catch (RuntimeException e) {
            throw new BatchListenerFailedException("failed", e, charged.size());
        }
    }

    /** A class-level listener that starts at the last five records. */
    @Component
    @ScheduledRetry(quickPauseMs = 1, retryTopic = "${p}-named-retry", deadLetterTopic = "{topic}.dead")
    @KafkaListener(id = "tail", topics = "${p}-tail", groupId = "${p}-tail")
    static class Tail implements ConsumerSeekAware {
        @Override
        public void onPartitionsAssigned(Map<TopicPartition, Long> assignments, ConsumerSeekCallback callback) {
            assignments.keySet().forEach(partition -> callback.seekRelative(partition.topic(), partition.partition(), -5, false));
        }

        @KafkaHandler
        void on(Payment payment) {
            payment.charge("tail");
        }
    }
}
