package ringfort;

import com.google.gson.JsonObject;
import java.util.Iterator;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/** The pagination of a listing or an index query. It never asks for more items than the rest of the limit. */
final class Pages<T extends PageOptions<T>> implements Iterator<List<Item>> {
    static final int SIZE_MAX = 1000;

    private final Function<T, Page> read;
    private final boolean hasLimit;
    /** The options of the next page, or null after the last one. */
    private T rest;

    Pages(T options, Function<T, Page> read) {
        this.read = read;
        hasLimit = options.limit != 0;
        rest = hasLimit ? options : options.limit(SIZE_MAX);
    }

    static Page parse(JsonObject body) {
        return new Page(Json.array(body, "items").asList().stream().map(item -> Item.read(item.getAsJsonObject())).toList(),
                Optional.of(Json.text(body, "cursor")).filter(cursor -> !cursor.isEmpty()));
    }

    @Override
    public boolean hasNext() {
        return rest != null;
    }

    @Override
    public List<Item> next() {
        Page page = read.apply(rest);
        int left = hasLimit ? rest.limit - page.items().size() : rest.limit;
        rest = left > 0 ? page.cursor().map(rest.limit(left)::cursor).orElse(null) : null;
        return page.items();
    }
}
