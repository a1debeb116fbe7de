/* The layout of ABI 2: sizes and offsets that existing plugins have compiled in. Compiled alone, as C and as C++; a
 * change of an existing line breaks every plugin. Structs may grow at their ends: then a size changes here. */
#include "ringfort/plugin.h"

#ifdef __cplusplus
#define PIN(...) static_assert(__VA_ARGS__, "the ABI has changed")
#else
#define PIN(...) _Static_assert(__VA_ARGS__, "the ABI has changed")
#endif
#define AT(type, field, offset) PIN(offsetof(struct type, field) == offset)
#define SIZE(type, size) PIN(sizeof(struct type) == size)

PIN(RF_MAJOR == 2 && RF_MINOR <= 2);
PIN(RF_KIND_COMPACTION == 1 && RF_KIND_CONFLICT == 2 && RF_KIND_PLACEMENT == 3);
PIN(RF_OK == 0 && RF_FAILED == 1 && RF_BAD_VALUE == 2 && RF_TOO_MANY == 3);
PIN(RF_NEEDS_ALL == 4 && RF_BAD_OPTIONS == 5);
PIN(RF_WRITING == 1 && RF_SEES_ALL == 2 && RF_LATEST_WINS == 1 && RF_MERGES == 2);
PIN(RF_OPTION_INT == 1 && RF_OPTION_SIZE == 2 && RF_OPTION_TIME == 3 && RF_OPTION_BOOL == 4);
PIN(RF_OPTION_CHOICE == 5 && RF_OPTION_TEXT == 6);
PIN(RF_NOTE_PLUGIN == 0x52460003u && RF_NOTE_OPTION == 0x52460004u);
PIN(RF_NOTE_EXAMPLE == 0x52460005u);

SIZE(rf_error, 240);
AT(rf_error, text, 0);

SIZE(rf_bytes, 16);
AT(rf_bytes, data, 0);
AT(rf_bytes, size, 8);

SIZE(rf_dot, 16);
AT(rf_dot, stamp, 0);
AT(rf_dot, store, 8);

SIZE(rf_value, 40);
AT(rf_value, bytes, 0);
AT(rf_value, dot, 16);
AT(rf_value, expiry_ms, 32);

SIZE(rf_conflict_in, (RF_MINOR == 0 ? 88 : RF_MINOR == 1 ? 96 : 104));
AT(rf_conflict_in, size, 0);
AT(rf_conflict_in, value_size, 4);
AT(rf_conflict_in, options, 8);
AT(rf_conflict_in, values, 16);
AT(rf_conflict_in, n_values, 24);
AT(rf_conflict_in, flags, 28);
AT(rf_conflict_in, key, 32);
AT(rf_conflict_in, sent, 48);
AT(rf_conflict_in, dot, 64);
AT(rf_conflict_in, scratch, 80);

SIZE(rf_conflict_out, (RF_MINOR < 2 ? 288 : 296));
AT(rf_conflict_out, size, 0);
AT(rf_conflict_out, n_kept, 4);
AT(rf_conflict_out, kept, 8);
AT(rf_conflict_out, buffer, 16);
AT(rf_conflict_out, capacity, 24);
AT(rf_conflict_out, put, 32);
AT(rf_conflict_out, has_value, 40);
AT(rf_conflict_out, error, 44);

SIZE(rf_conflict_ops, (RF_MINOR < 2 ? 48 : 56));
AT(rf_conflict_ops, size, 0);
AT(rf_conflict_ops, reserved, 4);
AT(rf_conflict_ops, capabilities, 8);
AT(rf_conflict_ops, check, 16);
AT(rf_conflict_ops, merge, 24);
AT(rf_conflict_ops, change, 32);
AT(rf_conflict_ops, show, 40);

SIZE(rf_run, 88);
AT(rf_run, id, 0);
AT(rf_run, size_bytes, 8);
AT(rf_run, rows, 16);
AT(rf_run, first_token, 24);
AT(rf_run, last_token, 32);
AT(rf_run, min_stamp, 40);
AT(rf_run, max_stamp, 48);
AT(rf_run, max_expiry_ms, 56);
AT(rf_run, expired_rows, 64);
AT(rf_run, purgeable_rows, 72);
AT(rf_run, level, 80);
AT(rf_run, busy, 84);

SIZE(rf_compaction_in, (RF_MINOR == 0 ? 56 : 64));
AT(rf_compaction_in, size, 0);
AT(rf_compaction_in, run_size, 4);
AT(rf_compaction_in, options, 8);
AT(rf_compaction_in, runs, 16);
AT(rf_compaction_in, n_runs, 24);
AT(rf_compaction_in, reserved, 28);
AT(rf_compaction_in, now_ms, 32);
AT(rf_compaction_in, free_bytes, 40);
AT(rf_compaction_in, scratch, 48);

SIZE(rf_compaction_out, 272);
AT(rf_compaction_out, size, 0);
AT(rf_compaction_out, n_inputs, 4);
AT(rf_compaction_out, inputs, 8);
AT(rf_compaction_out, output_max_bytes, 16);
AT(rf_compaction_out, output_level, 24);
AT(rf_compaction_out, pressure, 28);
AT(rf_compaction_out, error, 32);

SIZE(rf_compaction_ops, 32);
AT(rf_compaction_ops, size, 0);
AT(rf_compaction_ops, reserved, 4);
AT(rf_compaction_ops, capabilities, 8);
AT(rf_compaction_ops, check, 16);
AT(rf_compaction_ops, pick, 24);

SIZE(rf_node, 24);
AT(rf_node, id, 0);
AT(rf_node, name, 8);
AT(rf_node, rack, 16);
AT(rf_node, weight, 20);

SIZE(rf_placement_in, (RF_MINOR == 0 ? 64 : 80));
AT(rf_placement_in, size, 0);
AT(rf_placement_in, node_size, 4);
AT(rf_placement_in, options, 8);
AT(rf_placement_in, nodes, 16);
AT(rf_placement_in, n_nodes, 24);
AT(rf_placement_in, n_racks, 28);
AT(rf_placement_in, tokens, 32);
AT(rf_placement_in, owners, 40);
AT(rf_placement_in, n_positions, 48);
AT(rf_placement_in, copies, 52);
AT(rf_placement_in, scratch, 56);

SIZE(rf_placement_out, 256);
AT(rf_placement_out, size, 0);
AT(rf_placement_out, reserved, 4);
AT(rf_placement_out, replicas, 8);
AT(rf_placement_out, error, 16);

SIZE(rf_placement_ops, 32);
AT(rf_placement_ops, size, 0);
AT(rf_placement_ops, reserved, 4);
AT(rf_placement_ops, capabilities, 8);
AT(rf_placement_ops, check, 16);
AT(rf_placement_ops, place, 24);

SIZE(rf_option, 352);
AT(rf_option, name, 0);
AT(rf_option, doc, 32);
AT(rf_option, text, 192);
AT(rf_option, def, 320);
AT(rf_option, min, 328);
AT(rf_option, max, 336);
AT(rf_option, type, 344);
AT(rf_option, offset, 348);

SIZE(rf_example, 64);
AT(rf_example, text, 0);

SIZE(rf_plugin_note, 112);
AT(rf_plugin_note, major, 0);
AT(rf_plugin_note, minor, 2);
AT(rf_plugin_note, kind, 4);
AT(rf_plugin_note, io_version, 6);
AT(rf_plugin_note, ops_size, 8);
AT(rf_plugin_note, reserved2, 12);
AT(rf_plugin_note, name, 16);
AT(rf_plugin_note, version, 80);

#if RF_MINOR >= 2
PIN(RF_REFUSED == 6 && RF_UPDATE_MAX == 131072);
AT(rf_conflict_in, now_ms, 96);
AT(rf_conflict_out, removes, 284);
AT(rf_conflict_out, ttl_s, 288);
AT(rf_conflict_ops, update, 48);

#include "ringfort/index_plugin.h"

PIN(RF_KIND_INDEX == 6 && RF_TERM_SORTED == 512 && RF_BOUND_MAX == 65536);
PIN(RF_BELOW_HIGH == 0 && RF_UP_TO_HIGH == 1 && RF_HIGH_PREFIX == 2);

SIZE(rf_index_in, 56);
AT(rf_index_in, size, 0);
AT(rf_index_in, reserved, 4);
AT(rf_index_in, options, 8);
AT(rf_index_in, key, 16);
AT(rf_index_in, value, 32);
AT(rf_index_in, arena, 48);

SIZE(rf_index_out, 264);
AT(rf_index_out, size, 0);
AT(rf_index_out, reserved, 4);
AT(rf_index_out, term, 8);
AT(rf_index_out, range, 16);
AT(rf_index_out, error, 24);

SIZE(rf_index_ops, 40);
AT(rf_index_ops, size, 0);
AT(rf_index_ops, format, 4);
AT(rf_index_ops, capabilities, 8);
AT(rf_index_ops, check, 16);
AT(rf_index_ops, terms, 24);
AT(rf_index_ops, query, 32);
#endif

#if RF_MINOR >= 1
#include "ringfort/storage_plugin.h"

AT(rf_conflict_in, arena, 88);
AT(rf_compaction_in, arena, 56);
AT(rf_placement_in, arena, 64);
AT(rf_placement_in, racks, 72);

PIN(RF_ARENA_MAX >= 33554432);
SIZE(rf_call_arena, 40);
AT(rf_call_arena, size, 0);
AT(rf_call_arena, reserved, 4);
AT(rf_call_arena, alloc, 8);
AT(rf_call_arena, release, 16);
AT(rf_call_arena, fail, 24);
AT(rf_call_arena, debug, 32);

PIN(RF_KIND_STORAGE == 5 && RF_DAMAGED == 16 && RF_NO_SPACE == 17 && RF_WOULD_WAIT == 18);
PIN(RF_VOLATILE == 1 && RF_GETS_AT_ONCE == 2 && RF_REVERSE == 1 && RF_NO_WAIT == 2);
PIN(RF_ENTRY_MAX == 68157440 && RF_WRITE_BYTES_MAX == 16777216);

SIZE(rf_entry, 32);
AT(rf_entry, key, 0);
AT(rf_entry, value, 16);

SIZE(rf_sink, 8);
AT(rf_sink, take, 0);

SIZE(rf_storage_in, 32);
AT(rf_storage_in, size, 0);
AT(rf_storage_in, n_partitions, 4);
AT(rf_storage_in, options, 8);
AT(rf_storage_in, table, 16);
AT(rf_storage_in, dir, 24);

SIZE(rf_storage_stats, 16);
AT(rf_storage_stats, size, 0);
AT(rf_storage_stats, full, 4);
AT(rf_storage_stats, memory_bytes, 8);

SIZE(rf_storage_ops, 72);
AT(rf_storage_ops, size, 0);
AT(rf_storage_ops, max_key, 4);
AT(rf_storage_ops, capabilities, 8);
AT(rf_storage_ops, check, 16);
AT(rf_storage_ops, open, 24);
AT(rf_storage_ops, close, 32);
AT(rf_storage_ops, write, 40);
AT(rf_storage_ops, scan, 48);
AT(rf_storage_ops, get, 56);
AT(rf_storage_ops, stats, 64);
#endif
