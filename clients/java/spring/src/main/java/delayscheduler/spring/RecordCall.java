package delayscheduler.spring;

import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * One call of a record listener.
 *
 * @param given the record that the application's interceptor got
 * @param intercepted whether that interceptor has returned, so that the container went on to the listener
 */
record RecordCall(Delivery delivery, ConsumerRecord<Object, Object> given, boolean intercepted) { }
