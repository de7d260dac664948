/**
 * A small order service: the checkout takes orders, and billing invoices them.
 *
 * <pre>Checkout -> topic orders -> Billing -> topic invoices -> Accounts</pre>
 *
 * <p>It is correct unless the system property {@code orders.bug} names a {@link orders.Bug}.
 */
package orders;
