package sordini;

import java.util.List;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.test.annotation.DirtiesContext.HierarchyMode;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.support.AbstractTestExecutionListener;
import org.springframework.test.context.support.DependencyInjectionTestExecutionListener;

/**
 * Shows a context's brokers to the JUnit extension, and gives each run of an exploration a new
 * context. Spring finds this in {@code spring.factories}.
 */
final class SpringListener extends AbstractTestExecutionListener {
    /** Like the listener of {@code @DirtiesContext}: after dependencies are injected. */
    @Override
    public int getOrder() {
        return 3001;
    }

    @Override
    public void beforeTestMethod(TestContext test) {
        // Without eager initialization, tests that have nothing to do with Sordini are unaffected.
        SharedBrokers.beginSpringTest(test.hasApplicationContext()
                ? test.getApplicationContext().getBeansOfType(Broker.class, false, false).values()
                : List.of());
    }

    /** A failed run may have broken the application, which must not fail the next run. */
    @Override
    public void afterTestMethod(TestContext test) {
        if (!SharedBrokers.endSpringTest()) return;
        var method = test.getTestMethod();
        var seeded = AnnotatedElementUtils.findMergedAnnotation(method, SeededTest.class);
        if (seeded != null && seeded.reuseContext() && test.getTestException() == null) return;
        test.markApplicationContextDirty(HierarchyMode.CURRENT_LEVEL);
        test.setAttribute(
                DependencyInjectionTestExecutionListener.REINJECT_DEPENDENCIES_ATTRIBUTE, true);
    }
}
