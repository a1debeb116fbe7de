#include "storage/job/outputs.h"

#include "base/mem.h"
#include "storage/job/job.h"

bool rf_outputs_init(struct rf_outputs *outputs, const struct rf_home *home,
                     struct rf_partition *partition, uint64_t bytes, uint32_t files_max)
{
    /* An upper bound on the number of files: any two consecutive files together exceed file_max, and the last file takes whatever is left. */
    uint64_t n = bytes / outputs->file_max * 2 + 3;
    n += outputs->split == 0 ? 0 : bytes / outputs->split;
    outputs->home = home;
    outputs->partition = partition;
    outputs->cap = n < files_max ? (uint32_t)n : files_max;
    outputs->files = RF_NEW_ARRAY(struct rf_data_file *, outputs->cap);
    return outputs->files != NULL;
}

void rf_outputs_fini(struct rf_outputs *outputs)
{
    rf_sst_writer_free(outputs->writer);
    for (uint32_t i = 0; i < RF_INDEXES_MAX; i++) {
        rf_index_builder_free(outputs->builders[i]);
    }
    rf_index_set_drop(outputs->indexes);
    while (outputs->n != 0) {
        rf_data_file_drop(outputs->files[--outputs->n]);
    }
    rf_mem_free((void *)outputs->files);
}

void rf_outputs_discard(struct rf_outputs *outputs, struct rf_jobs *jobs)
{
    while (outputs->n != 0) {
        rf_trim_add(jobs, outputs->partition, outputs->files[--outputs->n]->number);
        rf_trim_add_indexes(jobs, outputs->partition, outputs->files[outputs->n]);
        rf_data_file_drop(outputs->files[outputs->n]);
    }
    if (outputs->writing != 0) {
        rf_trim_add(jobs, outputs->partition, outputs->writing);
    }
}

static void begin_indexes(struct rf_outputs *outputs)
{
    const struct rf_index_set *set = outputs->indexes;
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        /* Indexes with the same signature share their files. */
        if (rf_index_set_find(set, set->list[i].signature) == &set->list[i]) {
            outputs->builders[i] = rf_index_builder_new(
                &(struct rf_index_task){.home = outputs->home,
                                        .space = outputs->space,
                                        .manifest = &outputs->partition->manifest,
                                        .table = outputs->policy->id,
                                        .file = outputs->writing,
                                        .index = &set->list[i],
                                        .groups = outputs->policy->groups,
                                        .n_builders = set->n});
        }
    }
}

void rf_outputs_give_up_indexes(struct rf_outputs *outputs)
{
    for (uint32_t i = 0; i < RF_INDEXES_MAX; i++) {
        rf_index_builder_discard(outputs->builders[i]);
        outputs->builders[i] = NULL;
    }
}

/* The index files are complete before the job commits. Replicas compact at about the same time, and would otherwise all lack them at once. */
static void finish_indexes(struct rf_outputs *outputs, struct rf_data_file *file)
{
    for (uint32_t i = 0; i < RF_INDEXES_MAX; i++) {
        struct rf_index_file *index = NULL;
        if (outputs->builders[i] != NULL &&
            rf_ok(rf_index_builder_finish(outputs->builders[i], file->sst, &index))) {
            rf_data_file_add_index(file, index);
        }
    }
    rf_outputs_give_up_indexes(outputs);
}

static struct rf_result begin_file(struct rf_outputs *outputs)
{
    char                          path[RF_MANIFEST_PATH];
    const struct rf_table_policy *policy = outputs->policy;
    struct rf_manifest           *manifest = &outputs->partition->manifest;
    outputs->writing = outputs->number != 0 ? outputs->number++ : manifest->next_file++;
    rf_assert(outputs->writing >> 48 == outputs->partition->number);
    if (outputs->run == 0 || (outputs->split != 0 && outputs->run_bytes >= outputs->run_max)) {
        outputs->run = outputs->home->identity.node ^ outputs->writing;
        outputs->run_bytes = 0;
    }
    struct rf_sst_options options = {
        .file = outputs->writing,
        .table = policy->id,
        .partition = outputs->partition->number,
        .level = outputs->level,
        .codec = policy->codec,
        .bloom_bits_per_key = policy->bloom_bits_per_key,
        .bloom_seed = outputs->run,
        .token_seed = atomic_load(&outputs->home->token_seed),
        /* Write separator keys even for tables without key groups, where they change nothing, because recovery does not know the table's policy.
         * Idempotency records need them too: they have their item's token, so those of a hot item or group fill many blocks. */
        .separates = !rf_table_traits(policy->id)->own || policy->id == RF_TABLE_IDEMPOTENCY,
        .grouped = rf_has_groups(&policy->groups),
        .uncached = outputs->uncached};
    rf_manifest_sst_path(manifest, options.file, path);
    begin_indexes(outputs);
    return rf_sst_writer_new(outputs->home->config.fs, path, &options, &outputs->writer);
}

struct rf_result rf_outputs_finish(struct rf_outputs *outputs)
{
    char               path[RF_MANIFEST_PATH];
    struct rf_sst     *sst = NULL;
    struct rf_sst_info info;
    if (outputs->writer == NULL) {
        return rf_result(RF_OK);
    }
    rf_assert(outputs->n < outputs->cap);
    RF_TRY(rf_sst_writer_finish(outputs->writer, &info));
    rf_manifest_sst_path(&outputs->partition->manifest, info.file, path);
    RF_TRY(rf_sst_open(outputs->home->config.fs, path, info.file, &sst));
    struct rf_data_file *file = rf_data_file_new(sst);
    if (file == NULL) {
        rf_sst_close(sst);
        return rf_result(RF_NO_MEMORY);
    }
    rf_sst_share_descriptor(sst, outputs->home->open_files);
    finish_indexes(outputs, file);
    outputs->files[outputs->n++] = file;
    outputs->bytes += info.file_size;
    outputs->run_bytes += info.file_size;
    rf_sst_writer_free(outputs->writer);
    outputs->writer = NULL;
    outputs->writing = 0;
    return rf_result(RF_OK);
}

bool rf_outputs_is_full(const struct rf_outputs *outputs, uint64_t token, const struct rf_row *row)
{
    /* Never split within a token: files that share one would overlap, and could not belong to the same sorted run. */
    return outputs->writer != NULL && token != outputs->last_token &&
           outputs->n + 1 < outputs->cap &&
           (rf_sst_writer_bytes_with(outputs->writer, row) > outputs->file_max ||
            (outputs->split != 0 && rf_sst_writer_bytes(outputs->writer) >= outputs->split));
}

struct rf_result rf_outputs_add(struct rf_outputs *outputs, uint64_t token,
                                const struct rf_row *row)
{
    if (outputs->writer == NULL) {
        RF_TRY(begin_file(outputs));
    }
    outputs->last_token = token;
    for (uint32_t i = 0; outputs->indexes != NULL && i < outputs->indexes->n; i++) {
        if (outputs->builders[i] != NULL) {
            (void)rf_index_builder_add(outputs->builders[i], token, row);
        }
    }
    return rf_sst_writer_add(outputs->writer, token, row);
}

uint64_t rf_outputs_written(const struct rf_outputs *outputs)
{
    return outputs->bytes + (outputs->writer == NULL ? 0 : rf_sst_writer_bytes(outputs->writer));
}
