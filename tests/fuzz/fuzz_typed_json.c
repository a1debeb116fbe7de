/* The exports of DynamoDB and MongoDB. The first byte selects the options, and the second one the --key-type of the member b. */
#include "import_input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct rf_form form;
    if (size < 2) {
        return 0;
    }
    form = (struct rf_form){.from = data[0] & 1 ? RF_FROM_MONGODB : RF_FROM_DYNAMODB,
                            .key_fields = {{"a", data[0] & 4 ? "/b/0" : "b"}, 2},
                            .key_types[1] = data[1] % (RF_KEY_BINARY + 1),
                            .expires_field = data[0] & 2 ? "t" : NULL};
    check_input(&form, rf_slice(data + 2, size - 2));
    return 0;
}
