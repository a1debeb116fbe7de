/* CSV for `ringfort import`. The first byte selects the options, and the second one the --key-type of the column b. */
#include "import_input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct rf_form form;
    if (size < 2) {
        return 0;
    }
    form = (struct rf_form){.backslashes = data[0] & 1};
    if (data[0] & 2) {
        form.key_fields = (struct rf_cli_list){{"a", "b"}, 2};
        form.key_types[1] = data[1] % (RF_KEY_BINARY + 1);
        form.from = data[0] & 4 ? RF_FROM_CASSANDRA : RF_FROM_ANY;
        form.columns = data[0] & 8 ? "[a, b, n, l]" : NULL;
        form.numbers = (struct rf_cli_list){{"n"}, (data[0] & 16) != 0};
        form.literals = (struct rf_cli_list){{"l"}, (data[0] & 16) != 0};
        form.null = data[0] & 32 ? "__null__" : NULL;
        form.expires_field = data[0] & 64 ? "n" : NULL;
        form.digits[0] = data[0] & 128 ? 4 : 0;
    }
    check_input(&form, rf_slice(data + 2, size - 2));
    return 0;
}
