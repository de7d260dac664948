// Prints what Testcontainers for Java would ask of a container engine, as modules.py reads it.
// The subclasses override each method on the way that would contact an engine.

import com.github.dockerjava.api.command.InspectContainerResponse;
import com.github.dockerjava.api.model.ContainerConfig;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.images.builder.Transferable;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.shaded.com.fasterxml.jackson.databind.ObjectMapper;
import org.testcontainers.utility.DockerImageName;

@SuppressWarnings("deprecation")
class Capture {
    static final String IMAGE = "sordini:8.0.0";
    static final Map<String, Object> start = new HashMap<>();

    static DockerImageName replacing(String image) {
        return DockerImageName.parse(IMAGE).asCompatibleSubstituteFor(image);
    }

    static void copied(Transferable file, String path) {
        start.put("path", path);
        start.put("mode", file.getFileMode());
        start.put("script", new String(file.getBytes(), StandardCharsets.UTF_8));
    }

    static class Apache extends KafkaContainer {
        Apache() { super(replacing("apache/kafka")); }
        @Override public String getHost() { return "localhost"; }
        @Override public Integer getMappedPort(int port) { return port; }
        @Override public void copyFileToContainer(Transferable f, String to) { copied(f, to); }
    }

    static class Confluent extends ConfluentKafkaContainer {
        Confluent() { super(replacing("confluentinc/cp-kafka")); }
        @Override public String getHost() { return "localhost"; }
        @Override public Integer getMappedPort(int port) { return port; }
        @Override public void copyFileToContainer(Transferable f, String to) { copied(f, to); }
    }

    static class Legacy extends org.testcontainers.containers.KafkaContainer {
        Legacy() { super(replacing("confluentinc/cp-kafka")); }
        @Override public String getDockerImageName() { return IMAGE; }
        @Override public String getHost() { return "localhost"; }
        @Override public Integer getMappedPort(int port) { return port; }
        @Override public void copyFileToContainer(Transferable f, String to) { copied(f, to); }
    }

    static Object call(Object target, String name, Object... arguments) throws Exception {
        for (Class<?> type = target.getClass(); type != null; type = type.getSuperclass()) {
            for (Method method : type.getDeclaredMethods()) {
                var fits = method.getParameterCount() == arguments.length;
                if (fits && method.getName().equals(name)) {
                    method.setAccessible(true);
                    return method.invoke(target, arguments);
                }
            }
        }
        throw new NoSuchMethodException(name);
    }

    static Object field(Object target, String name) throws Exception {
        for (Class<?> type = target.getClass(); type != null; type = type.getSuperclass()) {
            for (Field field : type.getDeclaredFields()) {
                if (field.getName().equals(name)) {
                    field.setAccessible(true);
                    return field.get(target);
                }
            }
        }
        throw new NoSuchFieldException(name);
    }

    static void print(String name, GenericContainer<?> container) throws Exception {
        start.clear();
        call(container, "configure");
        call(container, "containerIsStarting", new InspectContainerResponse() {
            @Override public ContainerConfig getConfig() {
                return new ContainerConfig().withHostName("kafka");
            }
        });
        start.put("name", name);
        start.put("env", container.getEnvMap());
        start.put("entrypoint", field(call(container, "getContainerDef"), "entrypoint"));
        start.put("command", container.getCommandParts());
        start.put("log", field(call(container, "getWaitStrategy"), "regEx"));
        start.put("bootstrap", call(container, "getBootstrapServers"));
        System.out.println(new ObjectMapper().writeValueAsString(start));
    }

    public static void main(String[] arguments) throws Exception {
        print("KafkaContainer", new Apache());
        print("KafkaContainer with a listener", new Apache().withListener("kafka:19092"));
        print("ConfluentKafkaContainer", new Confluent());
        print("deprecated KafkaContainer", new Legacy());
        print("deprecated KafkaContainer with KRaft", new Legacy().withKraft());
    }
}
