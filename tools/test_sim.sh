#!/usr/bin/env bash
# Runs the simulator as a test, with sanitizers and slow assertions: many short seeds (all scenarios; 3 to 7
# nodes; 1 or 3 shards), some with the real storage engine and power failures. Equal seeds must give equal digests.
# Gossip runs with 1,200 nodes. RF_SIM_SEED sets the first seed (default 1), RF_SIM_SEEDS their number.
# With the argument `quick` it runs only a few seeds of each kind; with `sanitized` all seeds of the sweeps have sanitizers.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

mode=${1:-} first=${RF_SIM_SEED:-1} seeds=${RF_SIM_SEEDS:-240}
sim=build/dev/bin/ringfort-sim
[ -x $sim ] || ./dev build dev programs

if [ "$mode" = quick ]; then
    exec tools/side_by_side.sh <<END
$sim --seed $first --seeds 12 --seconds 15
$sim --seed $first --seeds 3 --seconds 10 --engine
$sim --seed $first --seeds 2 --seconds 10 --storage
$sim --seed $first --seeds 3 --seconds 10 --siblings
$sim --seed $first --seeds 2 --seconds 10 --groups
$sim --seed $first --seeds 3 --seconds 10 --conditional
$sim --seed $first --seeds 2 --seconds 15 --scenario topology
$sim --seed $first --seeds 2 --seconds 5 --restore
END
fi
./dev build release

# SEEDS OPTION...: the first quarter of the seeds runs with sanitizers, the rest in the release build, which is much faster.
sweep() {
    local all=$1 at=0 n program
    local sanitized=$(((all + 3) / 4))
    [ "$mode" != sanitized ] || sanitized=$all
    shift
    while ((at < all)); do
        if ((at < sanitized)); then program=$sim n=$((sanitized - at)); else program=build/release/bin/ringfort-sim n=$((all - at)); fi
        n=$((n < 40 ? n : 40))
        echo "$program --seed $((first + at)) --seeds $n $*"
        at=$((at + n))
    done
}

runs() {
    sweep "$seeds" --seconds 25
    sweep 24 --seconds 20 --engine
    sweep 12 --seconds 20 --engine --scenario rot
    sweep 12 --seconds 15 --storage
    sweep 8 --seconds 15 --storage --scenario rot
    sweep 4 --seconds 10 --storage --siblings --scenario purge
    sweep 4 --seconds 10 --storage --conditional --scenario topology
    sweep 12 --seconds 15 --groups
    sweep 8 --seconds 15 --groups --engine --scenario rot
    sweep 4 --seconds 10 --groups --siblings --scenario topology
    sweep 4 --seconds 10 --groups --storage --conditional
    sweep 60 --seconds 20 --siblings
    sweep 12 --seconds 10 --siblings --engine
    sweep 24 --seconds 15 --conditional
    sweep 8 --seconds 10 --conditional --engine
    sweep 8 --seconds 10 --restore --scenario topology
    sweep 4 --seconds 10 --restore --scenario purge
    sweep 4 --seconds 10 --restore --scenario rot --engine --siblings
    cat <<END
$sim --seed $first --seeds 8 --seconds 10 --counters
$sim --seed $first --seeds 2 --seconds 10 --counters --engine
$sim --seed $first --seeds 2 --seconds 5 --counters --restore --twice
$sim --seed 200000 --seeds 3 --seconds 10 --twice --engine
$sim --seed 100000 --seeds 16 --seconds 10 --twice
END
    # Each of these fails without its rule of siblings (src/core/shard/README.md). Rule 9 has the schedule of rule 10.
    for rule in 1 7 8 10 11 12 13 14; do
        echo "build/release/bin/ringfort-sim --schedule $rule --seed $first --seeds 4"
    done
    # The next runs have each found a fault. Backups would change their course, so most of them take none.
    # Purged rows returned from the log after a crash, and with a message of a comparison that was held up.
    echo "build/release/bin/ringfort-sim --seed 1 --seeds 12 --seconds 10 --scenario purge --engine --siblings --no-backups"
    echo "build/release/bin/ringfort-sim --seed 1 --seeds 40 --seconds 20 --scenario purge --no-backups"
    # A repaired damage is recorded even when the records of earlier repairs are not in memory.
    echo "$sim --seed 700127 --nodes 6 --shards 3 --seconds 20 --scenario rot --engine --no-backups"
    # A strong read did not repair a damaged copy (S139).
    echo "$sim --seed 111004018 --nodes 7 --shards 1 --seconds 20 --scenario rot --engine --no-backups"
    # A delete with a client's timestamp was older than a row that one replica had lost and the other one had never had.
    echo "$sim --seed 96003 --nodes 4 --shards 3 --seconds 40 --scenario rot --engine --no-backups"
    # A delete without a context missed a value that a strong read had shown. A replica repeated a write whose row it had lost.
    echo "$sim --seed 5000011 --nodes 5 --shards 1 --seconds 40 --scenario chaos --siblings --engine --no-backups"
    echo "$sim --seed 7000052 --nodes 5 --shards 1 --seconds 40 --scenario rot --siblings --engine --no-backups"
    # Replicas had dropped an expired sibling at different times, and no strong read of the old item could end.
    echo "$sim --seed 30000407 --nodes 3 --shards 3 --seconds 15 --scenario calm --siblings --engine --no-backups"
    # A file had a damaged block, and later could not be opened: deletes among its tokens stayed for ever.
    echo "$sim --seed 600001 --nodes 3 --shards 3 --seconds 20 --scenario rot --engine --no-backups"
    # With two copies a strong read needs the damaged one, too, and waits for its rebuild.
    echo "$sim --seed 600000162 --nodes 4 --shards 3 --seconds 25 --copies 2 --scenario rot --siblings --engine --no-backups"
    # A replica refused the repair of an old set as too old, because it had not looked into a file with older values of the key.
    echo "$sim --seed 1225100473 --nodes 7 --shards 3 --seconds 32 --copies 2 --scenario topology --siblings --engine --no-backups"
    # An owner crashed before it could answer a write that its disk has.
    echo "$sim --seed 810047 --nodes 6 --shards 3 --seconds 20 --scenario chaos --siblings --no-backups"
    # Owners that copied from each other promised to follow ballots only from seconds ahead on.
    echo "$sim --seed 555002 --nodes 4 --shards 1 --seconds 20 --scenario operated --engine --no-backups"
    # One of two owners had a value that a strong read showed. It lost its disk, and the value was gone.
    echo "$sim --seed 80000089 --nodes 4 --shards 1 --seconds 15 --copies 2 --scenario topology --siblings --no-backups"
    # The owner that performed a write left the cluster, and its answer was ignored.
    echo "$sim --seed 20260723 --nodes 7 --shards 3 --seconds 20 --scenario operated --siblings --no-backups"
    # A strong read asked an owner again that had left. Copies filled the memtables of arriving owners.
    echo "$sim --seed 1225700499 --nodes 7 --shards 3 --seconds 26 --scenario operated --siblings --no-backups"
    echo "$sim --seed 1225101915 --nodes 4 --shards 1 --seconds 25 --scenario operated --siblings --engine --no-backups"
    # Large sets filled the memtables before a storage engine had taken them.
    echo "$sim --seed 98220481 --nodes 7 --shards 1 --seconds 8 --scenario calm --groups --siblings --storage"
    # Versions of each key stay in order without faults, in a longer run.
    echo "$sim --seed 300000 --seeds 8 --seconds 20 --scenario calm"
    echo "$sim --seed 400000 --seeds 2 --seconds 120"
    # Strong reads met deletes that one replica had purged; a performed write seemed not to be applied; an old first
    # stamp was made again although a read had shown it.
    echo "$sim --seed 303897679 --nodes 7 --shards 3 --seconds 40 --scenario calm --no-backups"
    echo "$sim --seed 977281564 --nodes 5 --shards 1 --seconds 40 --siblings --no-backups"
    echo "$sim --seed 434175280 --nodes 3 --shards 1 --seconds 40 --engine --no-backups"
    # A conditional write was stored by another client's request, and refused as if that had been another write.
    echo "$sim --seed 1071 --nodes 3 --shards 3 --seconds 15 --scenario chaos --conditional --no-backups"
    # A write took effect twice: it was stamped again after a read had shown its first stamp.
    for seed in 2016 4016 6004; do
        echo "$sim --seed $seed --no-backups"
    done
    # Here a replica refused a write that came after tombstone_grace without comparing it with its row.
    echo "$sim --seed 2091400021 --no-backups"
    # Here it refused the stamp for its age, and then took the row in a strong read of its own.
    echo "build/release/bin/ringfort-sim --seed 98220545 --nodes 3 --shards 1 --seconds 32 --scenario purge --groups --engine --restore"
    # A rebuild replaces an unacknowledged row that has an expiry by a tombstone, which has none.
    echo "build/release/bin/ringfort-sim --seed 98221411 --nodes 7 --shards 1 --seconds 8 --scenario topology --groups --storage"
    # Nodes join, leave, and lose their disks. In the first run a voter did not answer a repeated question, and the members
    # could agree on nothing any more.
    echo "$sim --seed 13 --scenario topology --no-backups"
    sweep 24 --scenario topology
    sweep 6 --seconds 20 --scenario topology --engine
    echo "$sim --seed $first --seeds 6 --seconds 20 --scenario topology --siblings"
    # New nodes lost their disks before all members had met them, and changes of the cluster never ended.
    echo "$sim --seed 45 --scenario topology --no-backups"
    echo "$sim --seed 78 --scenario topology --no-backups"
    # Without faults no request may fail. In this run writes were stored halfway while owners changed.
    echo "$sim --seed 4 --scenario operated --no-backups"
    echo "$sim --seed $first --seeds 3 --seconds 20 --scenario operated"
    # A rack is lost and returns, and a node joins, in a large cluster: a new node was refused by those that did not know it yet, and
    # a step had no room for a question when many nodes died at once.
    echo "$sim --seed $first --nodes 24 --shards 1 --seconds 20 --scenario rack"
    echo "build/release/bin/ringfort-sim --seed $first --nodes 240 --vnodes 16 --scenario rack"
    # Most of 240 nodes did not know that owners were about to change, and a write was stored halfway.
    echo "build/release/bin/ringfort-sim --seed 2 --nodes 240 --shards 1 --seconds 40 --scenario rack --no-backups"
    # An hour with 1 % packet loss must cause no false detection of a death. Then half of 1,200 nodes die.
    echo "build/release/bin/ringfort-sim --gossip-only --nodes 60 --seconds 3600 --loss 10000 --seed $first"
    echo "build/release/bin/ringfort-sim --gossip-only --nodes 1200 --seconds 20 --seed $first"
}

output=$(runs | tools/side_by_side.sh) || { printf '%s\n' "$output"; exit 1; }
printf '%s\n' "$output"
# The runs must reach what they are for: expired hints (S44), rows that comparisons brought, purged rows, rebuilt losses, backups, restores,
# and storage engines that roll back.
for counter in hints_expired repaired purged rebuilt_losses backups restores rollbacks; do
    if [ "$seeds" -ge 30 ] && ! grep -q " $counter=[1-9]" <<<"$output"; then
        echo "$counter is 0 in all runs: the scenarios do not reach what they are for" >&2
        exit 1
    fi
done
