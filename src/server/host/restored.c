#include "server/host/restored.h"

#include <stdio.h>

#include "io/fs_posix.h"
#include "storage/file/whole_file.h"

void rf_server_restored_load(struct rf_server_restored *self, const struct rf_node_config *config,
                             uint64_t hash_secret, struct rf_problems *problems)
{
    char path[RF_PATH_MAX + 16];
    if (problems->count != 0) {
        return; /* the directory or the secret may not be known */
    }
    snprintf(path, sizeof(path), "%s/" RF_RESTORED_FILE, config->node.data_dir);
    self->is_restored = rf_ok(rf_whole_file_read(rf_fs_posix(), path, &self->bytes));
    if (!self->is_restored ||
        !rf_ok(rf_restored_decode(rf_buf_slice(&self->bytes), &self->record))) {
        return;
    }
    uint64_t seed = self->record.token_seed;
    if (seed != 0 && seed != rf_token_seed(self->record.cluster, hash_secret)) {
        rf_problem_of(
            problems, config->path, "cluster.hash_secret_file", "%s",
            seed == rf_token_seed(self->record.cluster, 0)
                ? "the cluster of the restored snapshots had none, and it decides where data lies: remove the setting"
                : "the cluster of the restored snapshots had another secret, and it decides where data lies: "
                  "name the file that its nodes had");
    }
}
