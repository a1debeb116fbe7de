//! Uses what the manual promises a policy in Rust. Readers get the counts of a word's letters; some
//! words make the call fail.
#![no_std]

extern crate alloc;

use alloc::{boxed::Box, collections::BTreeMap, format, rc::Rc, string::String, vec, vec::Vec};
use ringfort::conflict::{Call, Change, Conflict, Dot, Merged, Show};
use ringfort::{Error, Result};

ringfort::options! {
    struct Options {
        sign: Text("=", "stands between a letter and its count"),
        parts: Int(4, 1, 9, "the length is divided by this"),
    }
}

#[repr(align(256))]
struct Wide(u8);

struct Plugin;

impl Conflict for Plugin {
    type Options = Options;

    fn merge(call: &Call<Options>) -> Result<Merged> {
        Ok(Merged::Keep(vec![call.values.len() - 1]))
    }
}

impl Change for Plugin {
    fn change(_: &Call<Options>, sent: &[u8], _: Dot) -> Result<Vec<u8>> {
        Ok(core::str::from_utf8(sent).map_err(|error| Error::BadValue(format!("{error}")))?.into())
    }
}

impl Show for Plugin {
    fn show(call: &Call<Options>) -> Result<Vec<u8>> {
        let text = Rc::new(String::from_utf8_lossy(call.values[0].bytes).to_lowercase());
        let mut letters: Vec<char> = text.chars().collect();
        match text.as_str() {
            "index" => letters.push(letters[99]),
            "memory" => letters.resize(1 << 24, 'x'),
            "nothing" => panic!("there is {text}"),
            _ => letters.sort(),
        }
        let mut counts = BTreeMap::new();
        for letter in &letters {
            *counts.entry(letter).or_insert(0) += 1;
        }
        let Options { sign, parts } = &call.options;
        let counted: String = counts.iter().map(|(one, n)| format!("{one}{sign}{n} ")).collect();
        let wide = Box::new(Wide(0));
        assert!(format!("{:p}", &wide.0).ends_with("00"));
        let number = letters.len() as f64 / *parts as f64;
        Ok(format!("\"{counted}{} {number}\"", String::from_iter(letters)).into())
    }
}

ringfort::conflict_plugin!("my-plugin", Plugin, change, show);
