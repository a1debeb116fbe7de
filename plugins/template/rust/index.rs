//! my-plugin: a secondary index of the space-separated words in a value. The query
//! `{"word": "mug"}` finds the items with that word.
#![cfg_attr(not(test), no_std)]

extern crate alloc;

use alloc::vec::Vec;
use ringfort::index::{Index, Match};
use ringfort::{Error, Result};

/// Longer words are not indexed.
const WORD_MAX: usize = 100;

struct Plugin;

impl Index for Plugin {
    type Options = ();

    // Raise it whenever a change gives any value other terms.
    const FORMAT: u32 = 1;

    fn terms(_options: &(), _key: &[u8], value: &[u8], emit: impl FnMut(&[u8])) {
        let words = value.split(|&byte| byte == b' ');
        words.filter(|word| (1..=WORD_MAX).contains(&word.len())).for_each(emit);
    }

    // For escapes or richer queries, use a JSON crate that works without std, such as serde_json.
    fn query(_options: &(), text: &[u8]) -> Result<Match> {
        let parts: Vec<&[u8]> = text.splitn(5, |&byte| byte == b'"').collect();
        if let [open, b"word", colon, word, close] = parts[..]
            && [open, colon, close].map(<[u8]>::trim_ascii) == [b"{", b":", b"}"]
            && word.len() <= WORD_MAX
            && !word.contains(&b'\\')
        {
            return Ok(Match::Term(word.to_vec()));
        }
        let form = r#"write {"word": "mug"}, with a word of up to 100 bytes and no escapes"#;
        Err(Error::BadValue(form.into()))
    }
}

ringfort::index_plugin!("my-plugin", Plugin);
ringfort::examples!("blue mug", r#"{"word": "mug"}"#);

#[test]
fn a_query_matches_a_word_of_the_value() {
    let mut terms = Vec::new();
    Plugin::terms(&(), b"key", b"blue  mug", |term| terms.push(term.to_vec()));
    assert_eq!(terms, [&b"blue"[..], b"mug"]);
    assert_eq!(Plugin::query(&(), br#"{"word":"mug"}"#), Ok(Match::Term(b"mug".to_vec())));
}
