// Presents Sordini nodes as the ClusterInstance that Kafka's tests expect. What the tests read from
// a broker's memory is requested over the network instead.

import static org.mockito.Mockito.RETURNS_DEEP_STUBS;
import static org.mockito.Mockito.mock;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import kafka.network.SocketServer;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.TopicListing;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.mockito.stubbing.Answer;

final class Adapter implements InvocationHandler {
    final Admin admin;
    private final Nodes nodes;
    private final Map<Integer, BrokerServer> brokers = new TreeMap<>();
    private final ControllerServer controller;

    Adapter(Nodes nodes, Map<String, String> settings) {
        this.nodes = nodes;
        admin = newAdmin();
        for (int node = 0; node < nodes.count; node++) {
            brokers.put(node, broker(node, settings));
        }
        Controller metadata = mock(Controller.class, call -> CompletableFuture.completedFuture(
            admin.listTopics().listings().get().stream()
                .collect(Collectors.toMap(TopicListing::name, TopicListing::topicId))));
        controller = mock(ControllerServer.class, call ->
            call.getMethod().getName().equals("controller")
                ? metadata : RETURNS_DEEP_STUBS.answer(call));
    }

    ClusterInstance cluster() {
        return (ClusterInstance) Proxy.newProxyInstance(
            getClass().getClassLoader(), new Class<?>[] {ClusterInstance.class}, this);
    }

    @Override
    public Object invoke(Object proxy, Method method, Object[] arguments) throws Throwable {
        switch (method.getName()) {
            case "admin": return newAdmin();
            case "bootstrapServers": return nodes.bootstrapServers();
            case "clientListener": return ListenerName.normalised("PLAINTEXT");
            case "brokers": return brokers;
            case "brokerBoundPorts": return brokers.keySet().stream().map(nodes::port).toList();
            case "controllers": return Map.of(0, controller);
            case "controllerIds": return Set.of(0);
            case "waitTopicCreation": return null; // CreateTopics waits for all nodes
            case "startBroker":
                nodes.start((Integer) arguments[0]);
                return null;
            case "shutdownBroker":
                nodes.stop((Integer) arguments[0]);
                return null;
            default: throw new UnsupportedOperationException("the adapter lacks " + method);
        }
    }

    private Admin newAdmin() {
        return Admin.create(Map.of("bootstrap.servers", nodes.bootstrapServers()));
    }

    private BrokerServer broker(int node, Map<String, String> settings) {
        Map<String, String> keys = new HashMap<>(settings);
        keys.putAll(Map.of("node.id", "" + node, "process.roles", "broker",
            "controller.listener.names", "CONTROLLER",
            "controller.quorum.voters", "99@127.0.0.1:1"));
        // The tests choose their expectations by these keys, and Sordini assigns immediately.
        for (String type : List.of("consumer", "share", "streams")) {
            keys.put("group." + type + ".assignment.interval.ms", "0");
        }
        KafkaConfig config = new KafkaConfig(keys, false);
        SocketServer sockets = mock(SocketServer.class, call -> nodes.port(node));
        GroupCoordinator groups = mock(GroupCoordinator.class, call -> {
            var configs = new java.util.Properties();
            configs.put("cleanup.policy", "compact");
            return configs;
        });
        return mock(BrokerServer.class, call -> switch (call.getMethod().getName()) {
            case "config" -> config;
            case "socketServer" -> sockets;
            case "boundPort" -> nodes.port(node);
            case "groupCoordinator" -> groups;
            case "metadataCache" -> mock(call.getMethod().getReturnType(), metadataCache());
            case "sharedServer" -> mock(call.getMethod().getReturnType());
            default -> throw new UnsupportedOperationException("the adapter lacks " + call);
        });
    }

    private Answer<Object> metadataCache() {
        return call -> {
            var partitions = partitions(call.getArgument(0));
            return switch (call.getMethod().getName()) {
                case "numPartitions" -> partitions.map(List::size);
                case "getLeaderAndIsr" -> partitions.map(all -> {
                    TopicPartitionInfo one = all.get(call.getArgument(1));
                    return new LeaderAndIsr(
                        one.leader().id(), one.isr().stream().map(Node::id).toList());
                });
                default -> throw new UnsupportedOperationException("the adapter lacks " + call);
            };
        };
    }

    /** The partitions of a topic, once all have a leader. */
    private Optional<List<TopicPartitionInfo>> partitions(String topic)
            throws InterruptedException {
        try {
            var described = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
            return Optional.of(described.partitions())
                .filter(all -> all.stream().allMatch(partition -> partition.leader() != null));
        } catch (ExecutionException unknown) {
            return Optional.empty();
        }
    }
}
