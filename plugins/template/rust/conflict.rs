//! my-plugin: resolves concurrent values. Each value is a list of words, and the result is their
//! union. Containers allocate from the call's arena.
#![cfg_attr(not(test), no_std)]

extern crate alloc;

use alloc::vec::Vec;
use ringfort::Result;
use ringfort::conflict::{Call, Conflict, Merged};

struct Plugin;

impl Conflict for Plugin {
    type Options = ();

    fn merge(call: &Call<()>) -> Result<Merged> {
        let mut words: Vec<&[u8]> = Vec::new();
        for value in &call.values {
            words.extend(value.bytes.split(|&byte| byte == b' ').filter(|word| !word.is_empty()));
        }
        // Sort and deduplicate, so that the order in which values are merged does not matter.
        words.sort();
        words.dedup();
        Ok(Merged::Value(words.join(&b' ')))
    }
}

ringfort::conflict_plugin!("my-plugin", Plugin);
ringfort::examples!("pear apple", "fig apple");

#[test]
fn has_the_words_of_all() {
    let value = |bytes| ringfort::conflict::Value { bytes, ..Default::default() };
    let call = Call { values: vec![value(b"pear fig"), value(b"fig")], ..Default::default() };
    assert_eq!(Plugin::merge(&call), Ok(Merged::Value(b"fig pear".to_vec())));
}
