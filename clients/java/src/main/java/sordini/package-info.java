/**
 * In-memory Kafka-compatible brokers with fault injection, for tests.
 *
 * <p>With JUnit, start from {@link sordini.WithBroker} and {@link sordini.SeededTest}; otherwise
 * from {@link sordini.Broker#builder()}.
 */
package sordini;
