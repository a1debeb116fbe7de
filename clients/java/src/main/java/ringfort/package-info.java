/**
 * A client for the Ringfort key-value database. Start with {@link ringfort.Client}.
 *
 * <p>No method takes or returns null, unless its description says so.
 */
package ringfort;
