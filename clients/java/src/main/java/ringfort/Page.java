package ringfort;

import java.util.List;
import java.util.Optional;

/**
 * A part of a listing or an index query. It may be short or empty, but only the last page has no cursor.
 *
 * @param items the items of this page
 * @param cursor leads to the next page. It works in other processes too, and that of a listing never expires.
 */
public record Page(List<Item> items, Optional<String> cursor) {}
