#!/usr/bin/env bash
# Runs the simulator as a test: short seeds of all scenarios, with 3 to 7 nodes and 1 or 3 shards, some with the real storage engine and
# power failures. Equal seeds must give equal digests. tools/test_sim.sh MODE:
#   few        a few seeds of each kind
#   default    a third of the seeds of each sweep, from seed 1, so that the result depends on the code alone
#   commit     as many, from a seed that the commit gives, or without git the sources
#   full       all seeds, from that one; and clusters of up to 1,200 nodes
#   sanitized  the sweeps of `full`, for a build with sanitizers
# RF_SIM_SEED sets the first seed, and RF_SIM_SEEDS the number of seeds in the largest sweep.
#
# A seed takes another course whenever the code changes. So a fault that one has found gets a unit test or a schedule, and no line here.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

mode=${1:-default} first=1 seeds=${RF_SIM_SEEDS:-240}
# The paths are quoted, because a shell reads the commands again.
printf -v sim %q "${RINGFORT_BIN:-build/quick/bin}/ringfort-sim"
fast=$sim
case $mode in
few | default | commit) ;;
full | sanitized) printf -v fast %q "${RF_FAST_BIN:-build/release/bin}/ringfort-sim" ;;
*) echo "usage: tools/test_sim.sh few|default|commit|full|sanitized" >&2; exit 64 ;;
esac
if [ "$mode" != few ] && [ "$mode" != default ]; then
    { [ -e .git ] && digest=$(git rev-parse HEAD 2>/dev/null); } || digest=$(tools/list_files.sh '^src/' | xargs -d '\n' cat | sha256sum)
    first=$((16#${digest:0:7} + 1))
fi
first=${RF_SIM_SEED:-$first}

if [ "$mode" = few ]; then
    exec tools/side_by_side.sh <<END
$sim --seed $first --seeds 12 --seconds 15
$sim --seed $first --seeds 3 --seconds 10 --engine
$sim --seed $first --seeds 2 --seconds 10 --storage
$sim --seed $first --seeds 2 --seconds 10 --indexes
$sim --seed $first --seeds 3 --seconds 10 --siblings
$sim --seed $first --seeds 2 --seconds 10 --groups
$sim --seed $first --seeds 3 --seconds 10 --conditional
$sim --seed $first --seeds 2 --seconds 15 --scenario topology
$sim --seed $first --seeds 2 --seconds 5 --restore
$sim --seed $first --seeds 2 --seconds 10 --regions
END
fi

sweep() { # SEEDS OPTION...
    local all=$1 at
    case $mode in default | commit) all=$(((all + 2) / 3)) ;; esac
    shift
    for ((at = 0; at < all; at += 20)); do
        echo "$sim --seed $((first + at)) --seeds $((all - at < 20 ? all - at : 20)) $*"
    done
}

runs() {
    if [ "$mode" = full ]; then
        # The longest run comes first: 1,200 nodes restore and back up beside a dead node, and lose a disk and a rack.
        echo "$fast --seed $first --fleet --nodes 1200"
        # A rack is lost and returns, and a node joins, in a large cluster.
        echo "$fast --seed $first --nodes 240 --vnodes 16 --scenario rack"
        echo "$fast --seed $first --nodes 240 --shards 1 --seconds 40 --scenario rack --no-backups"
        # An hour with 1 % packet loss must cause no false detection of a death. Then half of 1,200 nodes die.
        echo "$fast --gossip-only --nodes 60 --seconds 3600 --loss 10000 --seed $first"
        echo "$fast --gossip-only --nodes 1200 --seconds 20 --seed $first"
    fi
    sweep "$seeds" --seconds 25
    sweep 24 --seconds 20 --engine
    sweep 12 --seconds 20 --engine --scenario rot
    sweep 12 --seconds 15 --storage
    sweep 8 --seconds 15 --storage --scenario rot
    sweep 4 --seconds 10 --storage --siblings --scenario purge
    sweep 4 --seconds 10 --storage --conditional --scenario topology
    sweep 3 --seconds 15 --neighbours --groups --siblings
    sweep 3 --seconds 15 --neighbours --scenario topology
    sweep 12 --seconds 15 --groups
    sweep 8 --seconds 15 --groups --engine --scenario rot
    sweep 4 --seconds 10 --groups --siblings --scenario topology
    sweep 4 --seconds 10 --groups --storage --conditional
    sweep 12 --seconds 15 --indexes
    sweep 6 --seconds 15 --indexes --groups --scenario rot
    sweep 6 --seconds 15 --indexes --conditional --scenario topology
    sweep 60 --seconds 20 --siblings
    sweep 12 --seconds 10 --siblings --engine
    sweep 24 --seconds 15 --conditional
    sweep 8 --seconds 10 --conditional --engine
    sweep 3 --seconds 8 --shards 1 --folds --scenario chaos
    sweep 3 --seconds 8 --shards 1 --folds --scenario topology
    sweep 8 --seconds 10 --restore --scenario topology
    sweep 4 --seconds 10 --restore --scenario purge
    sweep 4 --seconds 5 --restore --scenario hints
    sweep 4 --seconds 10 --restore --scenario rot --engine --siblings
    sweep 8 --seconds 10 --counters
    sweep 2 --seconds 10 --counters --engine
    sweep 12 --seconds 10 --scenario purge --engine --siblings --no-backups
    sweep 40 --seconds 20 --scenario purge --no-backups
    # With two copies, a strong read needs both.
    sweep 3 --seconds 20 --copies 2 --scenario rot --siblings --engine
    sweep 3 --seconds 15 --copies 2 --scenario topology --siblings
    # Nodes join, leave, and lose their disks.
    sweep 24 --scenario topology
    sweep 6 --seconds 20 --scenario topology --engine
    sweep 6 --seconds 20 --scenario topology --siblings
    # Regions are cut off for longer than tombstone_grace, added, retired and given up.
    sweep 9 --seconds 15 --regions
    sweep 3 --seconds 60 --regions --shards 1 --scenario topology
    sweep 3 --seconds 15 --regions --shards 1 --scenario purge --no-backups
    sweep 3 --seconds 10 --regions --shards 1 --scenario operated --counters
    sweep 3 --seconds 10 --regions --shards 1 --conditional
    # Whole racks and regions have wrong clocks, and routes are lost that heartbeats go around.
    sweep 9 --regions --shards 1 --scenario partial
    sweep 6 --nodes 7 --shards 1 --scenario partial
    sweep 1 --nodes 24 --shards 1 --seconds 20 --scenario rack
    sweep 3 --fleet --nodes 9
    # Without faults no request may fail, and versions of each key stay in order, also in a longer run.
    sweep 3 --seconds 20 --scenario operated
    sweep 3 --seconds 20 --scenario operated --siblings
    sweep 8 --seconds 20 --scenario calm
    sweep 2 --seconds 8 --nodes 7 --shards 1 --scenario calm --groups --siblings --storage
    sweep 2 --seconds 120
    sweep 2 --seconds 5 --counters --restore --twice
    sweep 3 --seconds 10 --twice --engine
    sweep 16 --seconds 10 --twice
    # Each of these fails without its rule of siblings (src/core/shard/README.md). Rule 9 has the schedule of rule 10.
    for rule in 1 7 8 10 11 12 13 14; do
        echo "$fast --schedule $rule --seed $first --seeds 4"
    done
}

echo "The first seed is $first."
output=$(runs | tools/side_by_side.sh) || { printf '%s\n' "$output"; exit 1; }
printf '%s\n' "$output"
# The runs must reach what they are for: expired hints (S44), rows that comparisons brought, purged rows, rebuilt losses, backups, restores,
# storage engines that roll back, stamps that are passed, digests of listings that match and that do not, changes that are read after a
# power cut, gaps, retries of updates, and rows that vanish before their Paxos records. The few seeds of `commit` may miss one of these by chance.
[ "$mode" != commit ] || exit 0
for counter in hints_expired repaired purged rebuilt_losses backups restores unfilled rollbacks passed list_digests list_fetches feed_survivors feed_gaps recalled vanished query_items; do
    if [ "$seeds" -ge 30 ] && ! grep -q " $counter=[1-9]" <<<"$output"; then
        echo "$counter is 0 in all runs: the scenarios do not reach what they are for" >&2
        exit 1
    fi
done
