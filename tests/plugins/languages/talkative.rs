//! Prints a debug message for each call, and crashes in `memcpy` on a long value.
#![no_std]

extern crate alloc;

use ringfort::Result;
use ringfort::conflict::{Call, Conflict, Merged};

struct Plugin;

impl Conflict for Plugin {
    type Options = ();

    fn merge(call: &Call<()>) -> Result<Merged> {
        let latest = call.values[call.values.len() - 1].bytes;
        ringfort::debug!("{} bytes, 100%s", latest.len());
        if latest.len() > 1000 {
            let nowhere = core::hint::black_box(8 as *mut u8);
            unsafe { nowhere.copy_from_nonoverlapping(latest.as_ptr(), latest.len()) }; // crashes
        }
        Ok(Merged::Value(latest.to_vec()))
    }
}

ringfort::conflict_plugin!("my-plugin", Plugin);
