#define _GNU_SOURCE /* memmem */
#include "plugins/load/elf_imports.h"

#include <elf.h>
#include <stdio.h>

#include "base/assert.h"

#define SYMBOLS_MAX 65536u /* a policy plugin has a few; a forged hash table may claim billions */

static struct rf_result refuse(char why[256], const char *text)
{
    snprintf(why, 256, "%s", text);
    return rf_result(RF_PLUGIN_REFUSED);
}

/* Contents of the dynamic section, with file offsets instead of addresses. */
struct dynamic {
    struct rf_slice file;
    uint64_t        symbols, strings, strings_size, hash, gnu_hash;
    uint64_t        table_at, table_n; /* the section itself */
};

static bool load(const struct dynamic *dynamic, uint64_t offset, void *to, size_t size)
{
    if (offset > dynamic->file.size || size > dynamic->file.size - offset) {
        return false;
    }
    memcpy(to, dynamic->file.data + offset, size);
    return true;
}

static bool program_header(struct rf_slice file, uint32_t index, Elf64_Phdr *ret_program)
{
    struct dynamic bytes = {.file = file};
    Elf64_Ehdr     header;
    return load(&bytes, 0, &header, sizeof(header)) && index < header.e_phnum &&
           header.e_phoff < file.size &&
           load(&bytes, header.e_phoff + (uint64_t)index * sizeof(*ret_program), ret_program,
                sizeof(*ret_program));
}

/* The file offset of an address. UINT64_MAX: the file does not contain it. */
static uint64_t offset_of(struct rf_slice file, uint64_t address)
{
    Elf64_Phdr program;
    for (uint32_t i = 0; program_header(file, i, &program); i++) {
        if (program.p_type == PT_LOAD && address >= program.p_vaddr &&
            address - program.p_vaddr < program.p_filesz && program.p_offset <= file.size) {
            return program.p_offset + (address - program.p_vaddr);
        }
    }
    return UINT64_MAX;
}

/* A string of the string table. NULL: it is not completely inside the table. */
static const char *string_at(const struct dynamic *dynamic, uint64_t index)
{
    uint64_t at = dynamic->strings + index;
    if (index >= dynamic->strings_size || at < index || at >= dynamic->file.size) {
        return NULL;
    }
    uint64_t left = dynamic->strings_size - index;
    left = left < dynamic->file.size - at ? left : dynamic->file.size - at;
    return memchr(dynamic->file.data + at, 0, (size_t)left) == NULL
               ? NULL
               : (const char *)dynamic->file.data + at;
}

static bool find_dynamic(struct rf_slice file, struct dynamic *ret_dynamic)
{
    Elf64_Phdr program;
    *ret_dynamic = (struct dynamic){.file = file};
    for (uint32_t i = 0; program_header(file, i, &program); i++) {
        if (program.p_type == PT_DYNAMIC) {
            ret_dynamic->table_at = program.p_offset;
            ret_dynamic->table_n = program.p_filesz / sizeof(Elf64_Dyn);
            return program.p_offset < file.size && program.p_filesz <= file.size;
        }
    }
    return false;
}

static bool entry_at(const struct dynamic *dynamic, uint64_t index, Elf64_Dyn *ret_entry)
{
    return index < dynamic->table_n &&
           load(dynamic, dynamic->table_at + index * sizeof(*ret_entry), ret_entry,
                sizeof(*ret_entry)) &&
           ret_entry->d_tag != DT_NULL;
}

static bool fill_dynamic(struct dynamic *dynamic)
{
    Elf64_Dyn entry;
    dynamic->symbols = dynamic->strings = dynamic->hash = dynamic->gnu_hash = UINT64_MAX;
    for (uint64_t i = 0; entry_at(dynamic, i, &entry); i++) {
        uint64_t at = offset_of(dynamic->file, entry.d_un.d_ptr);
        switch (entry.d_tag) {
        case DT_SYMTAB:
            dynamic->symbols = at;
            break;
        case DT_STRTAB:
            dynamic->strings = at;
            break;
        case DT_STRSZ:
            dynamic->strings_size = entry.d_un.d_val;
            break;
        case DT_HASH:
            dynamic->hash = at;
            break;
        case DT_GNU_HASH:
            dynamic->gnu_hash = at;
            break;
        default:
            break;
        }
    }
    return dynamic->symbols != UINT64_MAX && dynamic->strings != UINT64_MAX;
}

/* Number of symbols to check. A System V hash table contains the count. A GNU hash table contains the first
 * defined symbol; the linker puts the defined ones last. */
static bool count_symbols(const struct dynamic *dynamic, uint32_t *ret_n)
{
    uint32_t words[2];
    uint64_t at = dynamic->hash != UINT64_MAX ? dynamic->hash : dynamic->gnu_hash;
    if (at == UINT64_MAX || !load(dynamic, at, words, sizeof(words))) {
        return false;
    }
    *ret_n = words[1];
    return *ret_n <= SYMBOLS_MAX;
}

/* A server that was built with sanitizers accepts plugins with sanitizers. */
static bool is_of_sanitizer(const char *name)
{
#ifdef RF_SANITIZED
    static const char *const prefixes[] = {"__asan_",  "__ubsan_",  "__tsan_", "__sanitizer_",
                                           "libasan.", "libubsan.", "libtsan."};
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
#endif
    (void)name;
    return false;
}

static bool is_allowed(const char *name)
{
    for (uint32_t i = 0; i < rf_n_plugin_symbols; i++) {
        if (strcmp(rf_plugin_symbols[i], name) == 0) {
            return true;
        }
    }
    return is_of_sanitizer(name);
}

static bool has_text(struct rf_slice file, const char *text)
{
    return memmem(file.data, file.size, text, strlen(text)) != NULL;
}

/* How to build the plugin so that it loads, in at most 130 bytes. The language is a guess from texts that its standard library
 * leaves in the file. @param name the symbol or library that was refused */
static const char *advice_for(struct rf_slice file, const char *name)
{
    static const char *const heap[] = {"malloc",       "calloc",        "realloc",
                                       "reallocarray", "free",          "strdup",
                                       "strndup",      "aligned_alloc", "posix_memalign"};
    if (has_text(file, "library/std/src")) {
        return "Build Rust with no_std, as `ringfort plugin new KIND NAME --language rust` does: "
               "see docs/plugins/languages.md";
    }
    for (size_t i = 0; i < sizeof(heap) / sizeof(heap[0]); i++) {
        if (strcmp(heap[i], name) == 0) {
            return "Take memory with rf_alloc(in->arena, n, size): see docs/plugins/languages.md";
        }
    }
    if (strncmp(name, "_Z", 2) == 0 || strstr(name, "c++") != NULL || has_text(file, "_ZSt") ||
        has_text(file, "basic_string")) {
        return "Build C++ with ringfort_cxx_policy() in CMake, without streams, stoi or static "
               "objects: see docs/plugins/languages.md";
    }
    return "It has no files, threads, clocks, heap or printf: see docs/plugins/languages.md";
}

static bool symbol_at(const struct dynamic *dynamic, uint32_t index, Elf64_Sym *ret_symbol)
{
    return load(dynamic, dynamic->symbols + (uint64_t)index * sizeof(*ret_symbol), ret_symbol,
                sizeof(*ret_symbol));
}

static struct rf_result check_symbols(const struct dynamic *dynamic, char why[256])
{
    uint32_t n = 0;
    if (!count_symbols(dynamic, &n)) {
        return refuse(why, "its symbol table cannot be read");
    }
    for (uint32_t i = 0; i < n; i++) {
        Elf64_Sym symbol;
        if (!symbol_at(dynamic, i, &symbol)) {
            return refuse(why, "its symbol table lies outside the file");
        }
        if (symbol.st_shndx != SHN_UNDEF || symbol.st_name == 0) {
            continue;
        }
        const char *name = string_at(dynamic, symbol.st_name);
        if (name == NULL) {
            return refuse(why, "its symbol names lie outside the file");
        }
        if (!is_allowed(name)) {
            snprintf(
                why, 256,
                "it imports '%.40s'; a policy plugin may import only the names in plugin-symbols.txt. %s",
                name, advice_for(dynamic->file, name));
            return rf_result(RF_PLUGIN_REFUSED);
        }
    }
    return rf_result(RF_OK);
}

static struct rf_result check_libraries(const struct dynamic *dynamic, char why[256])
{
    Elf64_Dyn entry;
    for (uint64_t i = 0; entry_at(dynamic, i, &entry); i++) {
        if (entry.d_tag != DT_NEEDED) {
            continue;
        }
        const char *name = string_at(dynamic, entry.d_un.d_val);
        if (name == NULL) {
            return refuse(why, "the names of its libraries lie outside the file");
        }
        /* On aarch64, the dynamic linker has the canary of the stack protector. */
        if (strcmp(name, "libc.so.6") != 0 && strcmp(name, "libm.so.6") != 0 &&
            strcmp(name, "ld-linux-aarch64.so.1") != 0 && !is_of_sanitizer(name)) {
            snprintf(
                why, 256,
                "it needs the library '%.40s'; a policy plugin may need only libc and libm. %s",
                name, advice_for(dynamic->file, name));
            return rf_result(RF_PLUGIN_REFUSED);
        }
    }
    return rf_result(RF_OK);
}

/* The compiler's start files add one function that runs during dlopen, and sanitizers another one. More come from the
 * plugin: they would run before the guard can end them (plugins/call/guard.h). */
static struct rf_result check_constructors(const struct dynamic *dynamic, char why[256])
{
#ifdef RF_SANITIZED
    const uint64_t allowed = 2 * sizeof(void *);
#else
    const uint64_t allowed = sizeof(void *);
#endif
    Elf64_Dyn entry;
    for (uint64_t i = 0; entry_at(dynamic, i, &entry); i++) {
        if (entry.d_tag == DT_PREINIT_ARRAYSZ ||
            (entry.d_tag == DT_INIT_ARRAYSZ && entry.d_un.d_val > allowed)) {
            return refuse(
                why,
                "it has constructors or C++ objects that are made when it is loaded; "
                "a policy plugin consists of functions and constant data. Make them constexpr or local, and do not include <iostream>: see docs/plugins/languages.md");
        }
    }
    return rf_result(RF_OK);
}

struct rf_result rf_plugin_imports_check(struct rf_slice file, char ret_why[256])
{
    struct dynamic dynamic;
    if (!find_dynamic(file, &dynamic) || !fill_dynamic(&dynamic)) {
        return refuse(ret_why, "it has no dynamic section that can be read");
    }
    RF_TRY(check_libraries(&dynamic, ret_why));
    RF_TRY(check_constructors(&dynamic, ret_why));
    return check_symbols(&dynamic, ret_why);
}

/* A GNU hash table does not contain the number of defined symbols, so the search ends at the name. */
uint64_t rf_plugin_capabilities(struct rf_slice file)
{
    struct dynamic dynamic;
    Elf64_Sym      symbol;
    uint64_t       head[2] = {0}; /* size and reserved, capabilities: the same in all kinds */
    if (!find_dynamic(file, &dynamic) || !fill_dynamic(&dynamic)) {
        return 0;
    }
    for (uint32_t i = 0; i < SYMBOLS_MAX && symbol_at(&dynamic, i, &symbol); i++) {
        const char *name = string_at(&dynamic, symbol.st_name);
        if (symbol.st_shndx != SHN_UNDEF && name != NULL && strcmp(name, "ringfort_plugin") == 0) {
            return load(&dynamic, offset_of(file, symbol.st_value), head, sizeof(head)) ? head[1]
                                                                                        : 0;
        }
    }
    return 0;
}
