package ringfort;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.common.Attributes;
import io.opentelemetry.api.common.AttributesBuilder;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.context.Context;
import java.util.Map;

/** Creates OpenTelemetry spans. Only this class needs {@code opentelemetry-api}, which the application provides. */
public final class OpenTelemetryTracer implements Tracer {
    private final io.opentelemetry.api.trace.Tracer tracer;

    /** Uses the tracer provider of this instance. */
    public OpenTelemetryTracer(OpenTelemetry openTelemetry) {
        tracer = openTelemetry.getTracer("ringfort");
    }

    @Override
    public Span start(String name, Map<String, Object> attributes) {
        return start(Context.current(), SpanKind.CLIENT, name, attributes);
    }

    @Override
    public Runnable wrap(Runnable task) {
        return Context.current().wrap(task);
    }

    private Span start(Context parent, SpanKind kind, String name, Map<String, Object> attributes) {
        var span = tracer.spanBuilder(name).setParent(parent).setSpanKind(kind).setAllAttributes(convert(attributes)).startSpan();
        return new Span() {
            @Override
            public Span startChild(String childName, Map<String, Object> childAttributes) {
                return start(parent.with(span), SpanKind.INTERNAL, childName, childAttributes);
            }

            @Override
            public String traceparent() {
                SpanContext ids = span.getSpanContext();
                return ids.isValid() ? "00-" + ids.getTraceId() + "-" + ids.getSpanId() + "-" + ids.getTraceFlags().asHex() : null;
            }

            @Override
            public void end(Map<String, Object> more) {
                span.setAllAttributes(convert(more));
                if (more.containsKey("error.type")) {
                    span.setStatus(StatusCode.ERROR);
                }
                span.end();
            }
        };
    }

    private static Attributes convert(Map<String, Object> attributes) {
        AttributesBuilder builder = Attributes.builder();
        attributes.forEach((name, value) -> {
            if (value instanceof Long number) {
                builder.put(name, number);
            } else if (value instanceof Boolean flag) {
                builder.put(name, flag);
            } else {
                builder.put(name, value.toString());
            }
        });
        return builder.build();
    }
}
