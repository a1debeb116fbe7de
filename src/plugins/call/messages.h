/* The debug messages of policy plugins (rf_debug in the ABI). A call may be aborted at any instruction, so it must not take the locks of
 * stdio or the log. It formats its messages into memory of its own, and they are delivered when it has ended, however it ended.
 * Thread: any, unless stated otherwise. */
#ifndef RF_PLUGINS_CALL_MESSAGES_H
#define RF_PLUGINS_CALL_MESSAGES_H

#include "plugins/call/guard.h"

#define RF_MESSAGES_MAX 64u  /* per call; the latest are kept, because they lead up to a crash */
#define RF_MESSAGE_SIZE 240u /* bytes, with the NUL */
/* The bytes of all messages that one call delivers, including a notice about dropped ones. */
#define RF_MESSAGES_SIZE ((RF_MESSAGES_MAX + 1) * RF_MESSAGE_SIZE)

/* A ring buffer, in memory that the plugin may write. */
struct rf_messages {
    uint64_t n;
    char     text[RF_MESSAGES_MAX][RF_MESSAGE_SIZE];
};

/* Receives one message. `text` may contain any bytes. */
typedef void rf_message_listener(const struct rf_plugin_use *use, enum rf_operation operation,
                                 const char *text);

/* Sends messages to `listener`. With NULL, the default, they go to the log at level debug. Thread: while no other calls a plugin. */
void rf_messages_listen(rf_message_listener *listener);
/* Returns whether a message would reach anybody. */
bool rf_messages_are_wanted(void);
/* Passes one message to the listener or the log. */
void rf_messages_emit(const struct rf_plugin_use *use, enum rf_operation operation,
                      const char *text);

/* Call before and after each plugin call. The second one emits the call's messages. */
void rf_messages_begin(struct rf_messages *messages);
void rf_messages_end(const struct rf_plugin_use *use, enum rf_operation operation);
/* The arena's function `debug`, which runs during a call. */
void rf_messages_add(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
