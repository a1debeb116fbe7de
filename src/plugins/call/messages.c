#include "plugins/call/messages.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "plugins/call/printf.h"
#include "plugins/call/switch.h"

static rf_message_listener *listening;
/* The buffer of this thread's call; NULL if its messages are not wanted. */
static __thread struct rf_messages *mine __attribute__((tls_model("initial-exec")));

void rf_messages_listen(rf_message_listener *listener)
{
    listening = listener;
}

bool rf_messages_are_wanted(void)
{
    return listening != NULL || rf_log_level() == RF_LOG_DEBUG;
}

void rf_messages_emit(const struct rf_plugin_use *use, enum rf_operation operation,
                      const char *text)
{
    if (listening != NULL) {
        listening(use, operation, text);
    } else {
        rf_log(RF_LOG_DEBUG, "plugin_debug", "plugin=%s table=%s operation=%s text=\"%s\"",
               use->plugin, use->table, rf_operation_name(operation), text);
    }
}

void rf_messages_begin(struct rf_messages *messages)
{
    mine = rf_messages_are_wanted() ? messages : NULL;
    if (mine != NULL) {
        mine->n = 0;
    }
}

RF_GUARDED void rf_messages_add(const char *format, ...)
{
    if (mine != NULL) {
        va_list args;
        char text[RF_MESSAGE_SIZE]; /* a crash while formatting must not spoil an earlier message */
        va_start(args, format);
        size_t size = rf_printf_guarded(text, sizeof(text), format, &args);
        va_end(args);
        memcpy(mine->text[mine->n % RF_MESSAGES_MAX], text, size + 1);
        mine->n++;
    }
}

void rf_messages_end(const struct rf_plugin_use *use, enum rf_operation operation)
{
    uint64_t n = mine == NULL ? 0 : mine->n;
    uint64_t first = n > RF_MESSAGES_MAX ? n - RF_MESSAGES_MAX : 0;
    if (first != 0) {
        char notice[64];
        snprintf(notice, sizeof(notice), "(%" PRIu64 " earlier messages were dropped)", first);
        rf_messages_emit(use, operation, notice);
    }
    for (uint64_t i = first; i < n; i++) {
        char  *text = mine->text[i % RF_MESSAGES_MAX];
        size_t size =
            strnlen(text, RF_MESSAGE_SIZE - 1); /* the plugin may have overwritten the NUL */
        text[size != 0 && text[size - 1] == '\n' ? size - 1 : size] = 0;
        rf_messages_emit(use, operation, text);
    }
}
