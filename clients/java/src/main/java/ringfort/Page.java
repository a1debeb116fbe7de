package ringfort;

import java.util.List;
import java.util.Optional;

/**
 * A part of a listing. It may be short or empty, but only the last page has no cursor.
 *
 * @param items the items of this page
 * @param cursor leads to the next page. It never expires, and works in other processes too.
 */
public record Page(List<Item> items, Optional<String> cursor) {}
