/* The bytes of a file or of standard input; those of gzip come unpacked. All functions print why they fail. Thread: owner. Blocks: yes. */
#ifndef RF_CLI_IMPORT_INPUT_H
#define RF_CLI_IMPORT_INPUT_H

#include "base/buf.h"

struct rf_input {
    int         fd;
    const char *name;
    bool        ended;    /* all bytes were given */
    bool        has_more; /* the next read need not wait for `fd` */
    /* What follows is private. */
    bool                  is_plain;
    struct rf_buf         packed;
    struct inflate_state *gzip;
};

/* @param path "-" is standard input; it is borrowed */
bool rf_input_open(struct rf_input *input, const char *path);
/* Appends some bytes, perhaps none, and reads at most once. False also after a signal. */
bool rf_input_read(struct rf_input *input, struct rf_buf *to);
void rf_input_close(struct rf_input *input);

#endif
