package delayscheduler.spring;

import java.util.List;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.MethodParameter;
import org.springframework.messaging.Message;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolver;
import org.springframework.messaging.handler.invocation.HandlerMethodArgumentResolverComposite;

/** Shows a {@link BatchCall} the lists of values or messages that its method gets. Spring makes them after every other hook. */
final class ListArguments extends HandlerMethodArgumentResolverComposite {
    /** Spring has no getters for these fields. The path ends early for a class with KafkaHandler methods. */
    private static final String RESOLVERS = "handlerMethod.invokerHandlerMethod.resolvers";

    static void install(Object adapter) {
        DirectFieldAccessor fields = new DirectFieldAccessor(adapter);
        Object own = fields.isReadableProperty(RESOLVERS) ? fields.getPropertyValue(RESOLVERS) : null;
        if (own instanceof HandlerMethodArgumentResolver resolver && !(own instanceof ListArguments)) {
            fields.setPropertyValue(RESOLVERS, new ListArguments().addResolver(resolver));
        }
    }

    @Override
    public Object resolveArgument(MethodParameter parameter, Message<?> message) throws Exception {
        Object argument = super.resolveArgument(parameter, message);
        BatchCall call = Polled.current().batchCall();
        if (call != null && argument instanceof List<?> list) {
            call.watch(list);
        }
        return argument;
    }
}
