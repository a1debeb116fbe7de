/* Linked into each plugin that is built with the server. The number is NOTE_SHIPPED of src/plugins/load/elf_note.c, and no part of the ABI. */
#include <ringfort/plugin.h>

RF_NOTE_(shipped_note, 0x52460100u, struct rf_example, {"built with the server"});
