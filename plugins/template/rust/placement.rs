//! my-plugin: chooses the replicas. It takes the next nodes on the ring that are in the table's
//! region, and other nodes only if the region has too few. Containers allocate from the call's
//! arena.
#![cfg_attr(not(test), no_std)]

extern crate alloc;

use alloc::vec::Vec;
use ringfort::Result;
use ringfort::placement::{Call, Placement};

ringfort::options! {
    struct Options {
        region: Text("", "use only racks whose names have this prefix"),
    }
}

struct Plugin;

impl Placement for Plugin {
    type Options = Options;

    fn place(call: &Call<Options>, replicas: &mut [u16]) -> Result {
        let region = &call.options.region;
        let inside: Vec<bool> =
            call.nodes.iter().map(|node| call.racks[node.rack].starts_with(region)).collect();
        let n_inside = inside.iter().filter(|&&is_inside| is_inside).count();

        for (position, replicas) in replicas.chunks_mut(call.copies).enumerate() {
            let mut chosen = Vec::new();
            for node in call.walk(position) {
                if (inside[node as usize] || chosen.len() >= n_inside) && !chosen.contains(&node) {
                    chosen.push(node);
                }
                if chosen.len() == call.copies {
                    break;
                }
            }
            replicas.copy_from_slice(&chosen);
        }
        Ok(())
    }
}

ringfort::placement_plugin!("my-plugin", Plugin);
