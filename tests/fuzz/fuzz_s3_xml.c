/* Parses an answer of an S3 server as an error and as a listing. An accepted listing has a key for each size. */
#include "fuzz.h"

#include "cli/backup/s3/s3_xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_s3_error error;
    struct rf_s3_page  page = {0};
    bool               is_error = rf_s3_error_parse(rf_slice(data, size), &error);
    require(is_error || error.code[0] == 0);
    if (rf_s3_page_parse(rf_slice(data, size), &page)) {
        size_t n_keys = 0;
        for (size_t i = 0; i < page.keys.size; i++) {
            n_keys += page.keys.data[i] == 0;
        }
        require(!is_error && n_keys * sizeof(uint64_t) == page.sizes.size);
    }
    rf_s3_page_fini(&page);
    return 0;
}
