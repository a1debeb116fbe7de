/* The main function of a fuzz target without libFuzzer: it gives the target each file of its arguments. */
#include <stdio.h>
#include <sys/stat.h>

#include "fuzz.h"

/* The buffer has exactly the file's size, so that the sanitizer sees a read beyond it. */
static int replay_file(const char *path)
{
    struct stat status;
    FILE       *file = fopen(path, "rb");
    if (file == NULL) {
        perror(path);
        return 1;
    }
    require(fstat(fileno(file), &status) == 0);
    size_t   size = (size_t)status.st_size;
    uint8_t *bytes = malloc(size);
    require(bytes != NULL && fread(bytes, 1, size, file) == size);
    require(fclose(file) == 0);
    fprintf(stderr, "%s\n", path); /* the last name is that of the input that has failed */
    (void)LLVMFuzzerTestOneInput(bytes, size);
    free(bytes);
    return 0;
}

int main(int argc, char **argv)
{
    int failed = argc < 2;
    for (int i = 1; i < argc; i++) {
        failed |= replay_file(argv[i]);
    }
    return failed;
}
