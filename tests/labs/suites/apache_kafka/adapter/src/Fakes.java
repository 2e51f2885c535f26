package kaas.adapter;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static net.bytebuddy.matcher.ElementMatchers.isDeclaredBy;
import static net.bytebuddy.matcher.ElementMatchers.not;

import java.lang.reflect.InvocationHandler;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import kafka.network.SocketServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import net.bytebuddy.ByteBuddy;
import net.bytebuddy.description.modifier.Visibility;
import net.bytebuddy.implementation.InvocationHandlerAdapter;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DescribeConfigsRequestData;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.CreateAclsResponse;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.common.requests.DescribeConfigsRequest;
import org.apache.kafka.common.requests.DescribeConfigsResponse;
import org.apache.kafka.common.requests.DescribeDelegationTokenRequest;
import org.apache.kafka.common.requests.DescribeDelegationTokenResponse;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.security.token.delegation.TokenInformation;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.apache.kafka.server.BrokerLifecycleManager;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Authorizer;
import org.objenesis.ObjenesisHelper;
import scala.Option;

/**
 * The parts of Kafka's broker that tests use to prepare or to wait. Each answers by asking kaas through the protocol.
 * Any other method makes the test not applicable.
 */
final class Fakes {
    private interface Methods {
        /** Returns {@link #UNKNOWN} for a method that the fake lacks. */
        Object call(String method, Object[] args) throws Exception;
    }

    private static final Object UNKNOWN = new Object();
    private static final Map<Class<?>, Class<?>> SUBCLASSES = new ConcurrentHashMap<>();

    static SocketServer socketServer(Broker broker) {
        return fake(SocketServer.class, (method, args) -> switch (method) {
            case "boundPort" -> broker.port(((ListenerName) args[0]).value());
            case "config" -> broker.config;
            default -> UNKNOWN;
        });
    }

    static BrokerLifecycleManager lifecycleManager() {
        return fake(BrokerLifecycleManager.class,
            (method, args) -> method.equals("initialUnfenceFuture") ? completedFuture(null) : UNKNOWN);
    }

    static DelegationTokenCache tokenCache(Broker broker) {
        return fake(DelegationTokenCache.class, (method, args) -> method.equals("tokens") ? tokens(broker) : UNKNOWN);
    }

    static KafkaApis apis(Broker broker) {
        return fake(KafkaApis.class, (method, args) -> switch (method) {
            case "brokerId" -> broker.id;
            case "clusterId" -> broker.metadata().clusterId();
            case "metadataCache" -> metadataCache(broker);
            case "authorizerPlugin" -> authorizer(broker.config, () -> broker);
            case "isConsumerGroupProtocolEnabled" ->
                broker.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
            default -> UNKNOWN;
        });
    }

    static KRaftMetadataCache metadataCache(Broker broker) {
        return fake(KRaftMetadataCache.class, (method, args) -> switch (method) {
            case "hasAliveBroker" -> node(broker, (Integer) args[0]).isPresent();
            case "getAliveBrokerNodes" -> nodes(broker);
            case "getAllTopics" -> topicIds(broker).keySet();
            case "topicNamesToIds" -> topicIds(broker);
            case "getTopicId" -> topicIds(broker).getOrDefault(args[0], Uuid.ZERO_UUID);
            case "contains" -> args[0] instanceof TopicPartition partition
                ? broker.partition(partition).isPresent()
                : broker.topic((String) args[0]).isPresent();
            case "topicConfig" -> topicOverrides(broker, (String) args[0]);
            case "numPartitions" -> broker.topic((String) args[0]).map(topic -> topic.partitions().size());
            case "getLeaderAndIsr" -> broker.partition(partitionOf(args)).map(partition -> new LeaderAndIsr(
                partition.leaderId(), partition.leaderEpoch(), partition.isrNodes(), LeaderRecoveryState.RECOVERED, 0));
            case "getPartitionLeaderEndpoint" -> broker.partition(partitionOf(args))
                .map(partition -> node(broker, partition.leaderId()).orElse(Node.noNode()));
            default -> UNKNOWN;
        });
    }

    static Controller controller(Cluster cluster) {
        return fake(Controller.class, (method, args) -> switch (method) {
            case "isActive" -> true;
            case "waitForReadyBrokers" -> completedFuture(null);
            case "findAllTopicIds" -> completedFuture(topicIds(cluster.anyBroker()));
            case "findTopicIds" -> {
                var found = new HashMap<String, ResultOrError<Uuid>>();
                topicIds(cluster.anyBroker()).forEach((name, id) -> found.put(name, ResultOrError.of(id)));
                found.keySet().retainAll((Collection<?>) args[1]);
                yield completedFuture(found);
            }
            default -> UNKNOWN;
        });
    }

    @SuppressWarnings("unchecked")
    static Option<Plugin<Authorizer>> authorizer(KafkaConfig config, Supplier<Broker> broker) {
        if (config.getString("authorizer.class.name").isEmpty()) return Option.empty();
        var authorizer = fake(Authorizer.class, (method, args) -> switch (method) {
            case "acls" -> describeAcls(broker.get(), (AclBindingFilter) args[0]);
            case "createAcls" -> createAcls(broker.get(), (List<AclBinding>) args[1]);
            case "deleteAcls" -> deleteAcls(broker.get(), (List<AclBindingFilter>) args[1]);
            default -> UNKNOWN;
        });
        return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name"));
    }

    private static List<AclBinding> describeAcls(Broker broker, AclBindingFilter filter) {
        var response = (DescribeAclsResponse) broker.send(new DescribeAclsRequest.Builder(filter).build());
        return DescribeAclsResponse.aclBindings(response.acls());
    }

    private static List<?> createAcls(Broker broker, List<AclBinding> acls) {
        var data = new CreateAclsRequestData().setCreations(acls.stream().map(CreateAclsRequest::aclCreation).toList());
        var response = (CreateAclsResponse) broker.send(new CreateAclsRequest.Builder(data).build());
        return response.results().stream()
            .map(result -> completedFuture(new AclCreateResult(Errors.forCode(result.errorCode()).exception())))
            .toList();
    }

    private static List<?> deleteAcls(Broker broker, List<AclBindingFilter> filters) {
        var data = new DeleteAclsRequestData()
            .setFilters(filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList());
        var response = (DeleteAclsResponse) broker.send(new DeleteAclsRequest.Builder(data).build());
        return response.filterResults().stream()
            .map(result -> completedFuture(new AclDeleteResult(Errors.forCode(result.errorCode()).exception())))
            .toList();
    }

    private static List<TokenInformation> tokens(Broker broker) {
        var request = new DescribeDelegationTokenRequest.Builder(null).build();
        var response = (DescribeDelegationTokenResponse) broker.send(request);
        return response.tokens().stream().map(DelegationToken::tokenInfo).toList();
    }

    private static Properties topicOverrides(Broker broker, String topic) {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
            .setResourceType(ConfigResource.Type.TOPIC.id())
            .setResourceName(topic)
            .setConfigurationKeys(null);
        var data = new DescribeConfigsRequestData().setResources(List.of(resource));
        var response = (DescribeConfigsResponse) broker.send(new DescribeConfigsRequest.Builder(data).build());
        var overrides = new Properties();
        for (var config : response.data().results().get(0).configs()) {
            boolean isOverride = config.configSource() == DescribeConfigsResponse.ConfigSource.TOPIC_CONFIG.id();
            if (isOverride) overrides.put(config.name(), config.value());
        }
        return overrides;
    }

    private static TopicPartition partitionOf(Object[] topicAndIndex) {
        return new TopicPartition((String) topicAndIndex[0], (Integer) topicAndIndex[1]);
    }

    private static List<Node> nodes(Broker broker) {
        return broker.metadata().brokers().stream()
            .map(listed -> new Node(listed.nodeId(), listed.host(), listed.port(), listed.rack()))
            .toList();
    }

    private static Optional<Node> node(Broker broker, int id) {
        return nodes(broker).stream().filter(node -> node.id() == id).findAny();
    }

    private static Map<String, Uuid> topicIds(Broker broker) {
        var ids = new HashMap<String, Uuid>();
        broker.metadata().topics().forEach(topic -> ids.put(topic.name(), topic.topicId()));
        return ids;
    }

    /** Returns an instance of a class or interface, made without its constructor. */
    private static <T> T fake(Class<T> type, Methods methods) {
        InvocationHandler handler = (self, method, args) -> {
            Object result = methods.call(method.getName(), args);
            if (result == UNKNOWN) throw NotApplicable.internals(type.getSimpleName() + "." + method.getName());
            return result;
        };
        Class<?> subclass = SUBCLASSES.computeIfAbsent(type, Fakes::subclassWithHandler);
        Object instance = ObjenesisHelper.newInstance(subclass);
        try {
            subclass.getField("handler").set(instance, handler);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
        return type.cast(instance);
    }

    private static Class<?> subclassWithHandler(Class<?> type) {
        return new ByteBuddy().subclass(type)
            .defineField("handler", InvocationHandler.class, Visibility.PUBLIC)
            .method(not(isDeclaredBy(Object.class))).intercept(InvocationHandlerAdapter.toField("handler"))
            .make().load(Fakes.class.getClassLoader()).getLoaded();
    }
}
