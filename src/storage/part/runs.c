#include "storage/part/runs.h"

#include <stdlib.h>

#include "base/mem.h"

/* A manifest record must be able to list all files of a partition, whatever storage.file_max is. */
#define FULL_FILES_MAX 4096u

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_files(const void *left, const void *right)
{
    const struct rf_data_file *a = *(struct rf_data_file *const *)left;
    const struct rf_data_file *b = *(struct rf_data_file *const *)right;
    int                        order = compare_numbers(rf_run_id(a), rf_run_id(b));
    if (order == 0) {
        order = compare_numbers(rf_sst_info(a->sst)->first_token, rf_sst_info(b->sst)->first_token);
    }
    return order != 0 ? order : compare_numbers(a->number, b->number);
}

static int compare_runs(const void *left, const void *right)
{
    const struct rf_file_run *a = left, *b = right;
    return compare_numbers(b->files[0]->number, a->files[0]->number);
}

bool rf_runs_init(struct rf_runs *runs, const struct rf_part *part)
{
    *runs = (struct rf_runs){.list = RF_NEW_ARRAY(struct rf_file_run, part->n_files + 1),
                             .files = RF_NEW_ARRAY(struct rf_data_file *, part->n_files + 1)};
    if (runs->list == NULL || runs->files == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        runs->files[i] = part->files[i];
    }
    qsort((void *)runs->files, part->n_files, sizeof(struct rf_data_file *), compare_files);
    for (uint32_t i = 0; i < part->n_files; i++) {
        if (i == 0 || !rf_run_continues(runs->files[i - 1], runs->files[i])) {
            runs->list[runs->n++].files = &runs->files[i];
        }
        runs->list[runs->n - 1].n++;
        runs->list[runs->n - 1].bytes += rf_sst_info(runs->files[i]->sst)->file_size;
    }
    qsort(runs->list, runs->n, sizeof(*runs->list), compare_runs);
    return true;
}

void rf_runs_fini(struct rf_runs *runs)
{
    rf_mem_free(runs->list);
    rf_mem_free((void *)runs->files);
}

uint64_t rf_part_file_bytes(const struct rf_part *part)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < part->n_files; i++) {
        bytes += rf_sst_info(part->files[i]->sst)->file_size;
    }
    return bytes;
}

uint64_t rf_part_bound_size(const struct rf_part *part, uint64_t bytes)
{
    uint64_t least = part->partition->file_bytes / FULL_FILES_MAX;
    return bytes == 0 || bytes > least ? bytes : least;
}

uint64_t rf_part_file_max(const struct rf_part *part, const struct rf_home *home)
{
    return home->config.file_max == 0 ? UINT64_MAX
                                      : rf_part_bound_size(part, home->config.file_max);
}
