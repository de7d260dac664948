package sordini;

import java.util.HashMap;
import java.util.List;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Starts the broker of {@link SharedBroker}. Spring finds this in {@code spring.factories}. */
final class SpringBrokerFactory implements ContextCustomizerFactory {
    private static final String NAME = "sordiniBroker";

    @Override
    public ContextCustomizer createContextCustomizer(
            Class<?> test, List<ContextConfigurationAttributes> attributes) {
        var settings = TestContextAnnotationUtils.findMergedAnnotation(test, SharedBroker.class);
        return settings == null ? null : new Customizer(settings);
    }

    /** Its equality decides which test classes share a context. */
    private record Customizer(SharedBroker settings) implements ContextCustomizer {
        @Override
        public void customizeContext(
                ConfigurableApplicationContext context, MergedContextConfiguration merged) {
            var broker = BrokerExtension
                    .withConfig(Broker.builder(), settings.config(), "@SharedBroker")
                    .topics(settings.topics())
                    .nodes(settings.nodes())
                    .spare(settings.spare())
                    .start();
            var beans = (DefaultSingletonBeanRegistry) context.getBeanFactory();
            beans.registerSingleton(NAME, broker);
            // Registered first, so it is closed after the application's clients.
            beans.registerDisposableBean(NAME, broker::close);
            var properties = new HashMap<String, Object>();
            for (var name : settings.bootstrapProperties()) {
                properties.put(name, broker.bootstrap());
            }
            var sources = context.getEnvironment().getPropertySources();
            sources.addFirst(new MapPropertySource(NAME, properties));
        }
    }
}
