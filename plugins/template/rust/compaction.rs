//! my-plugin: a compaction strategy. It compacts SSTables of similar size when there are enough of
//! them. Containers allocate from the call's arena.
#![cfg_attr(not(test), no_std)]

extern crate alloc;

use alloc::{collections::BTreeMap, vec::Vec};
use ringfort::Result;
use ringfort::compaction::{Call, Compaction, Plan};

ringfort::options! {
    struct Options {
        files: Int(4, 2, 64, "number of SSTables in one compaction"),
    }
}

struct Plugin;

impl Compaction for Plugin {
    type Options = Options;

    fn pick(call: &Call<Options>) -> Result<Plan> {
        // Files of one tier differ in size by less than a factor of four.
        let mut tiers: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
        for (i, run) in call.runs.iter().enumerate().filter(|(_, run)| run.busy == 0) {
            tiers.entry((64 - run.size_bytes.leading_zeros()) / 2).or_default().push(i);
        }
        let is_due = |runs: &Vec<usize>| {
            let size: u64 = runs.iter().map(|&i| call.runs[i].size_bytes).sum();
            runs.len() as i64 >= call.options.files && size <= call.free_bytes
        };
        let inputs = tiers.into_values().find(is_due).unwrap_or_default(); // the smallest first
        Ok(Plan { inputs, ..Plan::default() })
    }
}

ringfort::compaction_plugin!("my-plugin", Plugin);
