import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/**
 * Reads payments "NUMBER ACCOUNT AMOUNT", and writes each account's "COUNT SUM" after each one.
 * Arguments: PROPERTIES INPUT OUTPUT. Exits when it is denied access.
 */
public class Totals {
    public static void main(String[] args) throws Exception {
        var properties = new Properties();
        properties.load(new FileReader(args[0]));
        var text = Serdes.String();
        var store = Materialized.<String, String>as(Stores.inMemoryKeyValueStore("sums"))
            .withKeySerde(text).withValueSerde(text).withCachingDisabled();
        var builder = new StreamsBuilder();
        builder.stream(args[1], Consumed.with(text, text))
            .groupBy((key, payment) -> payment.split(" ")[1], Grouped.with("accounts", text, text))
            .aggregate(() -> "0 0", (account, payment, total) -> add(total, payment), store)
            .toStream()
            .to(args[2]);
        var streams = new KafkaStreams(builder.build(), properties);
        streams.setUncaughtExceptionHandler(Totals::onError);
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(3);
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    static String add(String total, String payment) {
        var parts = total.split(" ");
        long sum = Long.parseLong(parts[1]) + Long.parseLong(payment.split(" ")[2]);
        return (Long.parseLong(parts[0]) + 1) + " " + sum;
    }

    static StreamThreadExceptionResponse onError(Throwable error) {
        for (var cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof AuthorizationException) {
                return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
            }
        }
        return StreamThreadExceptionResponse.REPLACE_THREAD;
    }
}
