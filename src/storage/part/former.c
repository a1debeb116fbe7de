#include "storage/part/former.h"

#include "base/assert.h"
#include "storage/file/sst_reader.h"

void rf_former_set_layout(struct rf_part *part, uint64_t layout)
{
    part->former.layout = layout;
}

bool rf_former_known(const struct rf_part *part)
{
    return part->former.layout != 0 && part->former.layout == part->table->layout &&
           !rf_former_blocks(part);
}

bool rf_former_whole(const struct rf_part *part, const struct rf_data_file *file)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    struct rf_span            span = {info->first_token, info->last_token};
    return rf_former_known(part) && !rf_marks_touch(part->marks, span);
}

bool rf_former_possible(const struct rf_part *part, const struct rf_data_file *file)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    struct rf_span            span = {info->first_token, info->last_token};
    return rf_former_known(part) && !rf_marks_cover(part->marks, span);
}

static bool is_former(const struct rf_part *part, uint64_t token)
{
    return !rf_marks_touch(part->marks, (struct rf_span){token, token});
}

static uint32_t count_share(const struct rf_part *part, const struct rf_sst *sst)
{
    uint32_t        samples = 0;
    const uint64_t *tokens = rf_sst_samples(sst, &samples);
    uint32_t        former = is_former(part, rf_sst_info(sst)->last_token);
    for (uint32_t i = 0; i < samples; i++) {
        former += is_former(part, tokens[i]);
    }
    return former * 1000 / (samples + 1);
}

uint32_t rf_former_share(const struct rf_part *part, struct rf_data_file *file)
{
    if (!rf_former_known(part)) {
        return 0;
    }
    if (file->former_layout != part->former.layout) {
        file->former_layout = part->former.layout;
        file->former_share = count_share(part, file->sst);
    }
    rf_assert(file->former_share <= 1000);
    return file->former_share;
}

void rf_former_begin(struct rf_part *part)
{
    rf_assert(rf_former_known(part));
    part->former.n_merging++;
    if (part->former.merging == 0) {
        atomic_store(&part->former.stop, false);
    }
    part->former.merging = part->table->layout;
}

void rf_former_end(struct rf_part *part)
{
    rf_assert(part->former.merging != 0);
    if (--part->former.n_merging == 0) {
        part->former.merging = 0;
    }
}

void rf_former_stop(struct rf_part *part)
{
    if (part->former.merging != 0) {
        atomic_store(&part->former.stop, true);
    }
}
