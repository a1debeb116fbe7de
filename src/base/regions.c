#include "base/regions.h"

#include "base/hash.h"

uint64_t rf_region_id(struct rf_slice name)
{
    return rf_slice_is(name, RF_MAIN_REGION) ? 0 : rf_hash64(name, 0) | 1;
}

const char *rf_rack_name(const char *rack)
{
    const char *slash = memchr(rack, '/', strlen(rack));
    return slash == NULL ? rack : slash + 1;
}

struct rf_slice rf_rack_region(const char *rack)
{
    const char *name = rf_rack_name(rack);
    return name == rack ? rf_slice_str(RF_MAIN_REGION) : rf_slice(rack, (size_t)(name - rack) - 1);
}

bool rf_rack_check(const char *rack)
{
    const char     *name = rf_rack_name(rack);
    struct rf_slice region = rf_rack_region(rack);
    char            text[RF_NAME_MAX + 1] = "";
    memcpy(text, region.data, region.size < RF_NAME_MAX ? region.size : RF_NAME_MAX);
    return rf_name_check(name) && rf_is_name(text) && (name == rack || rf_region_id(region) != 0);
}

bool rf_rack_make(const char *region, const char *name, char ret_rack[RF_NAME_MAX + 1])
{
    size_t prefix = strcmp(region, RF_MAIN_REGION) == 0 ? 0 : strlen(region) + 1;
    if (prefix + strlen(name) > RF_NAME_MAX) {
        return false;
    }
    if (prefix != 0) {
        memcpy(ret_rack, region, prefix);
        ret_rack[prefix - 1] = '/';
    }
    memcpy(ret_rack + prefix, name, strlen(name) + 1);
    return true;
}

bool rf_regions_has_most_in(const struct rf_regions *regions, uint64_t region)
{
    uint32_t there = 0, elsewhere = 0;
    for (uint32_t r = 0; r < regions->n; r++) {
        *(regions->ids[r] == region ? &there : &elsewhere) += regions->copies[r];
    }
    return there > elsewhere;
}
