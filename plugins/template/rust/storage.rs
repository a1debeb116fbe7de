//! my-plugin: a storage engine. It keeps its entries in a BTreeMap, so they are lost when the
//! process ends. An engine may use all of `std`, and any crate.
use ringfort::Result;
use ringfort::storage::{Engine, Entry, Place, Sink, Stats};
use std::collections::BTreeMap;
use std::ops::Bound::Included;
use std::sync::RwLock;

ringfort::options! {
    struct Options {
        max_size: Size(
            1 << 30, 1 << 20, i64::MAX,
            "the table rejects new values when it reaches this size on a node",
        ),
    }
}

#[derive(Default)]
struct Contents {
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    size: u64, // bytes
}

struct Store {
    contents: RwLock<Contents>, // reads run concurrently with a write
    max_size: u64,
}

fn size_of(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len() + 128) as u64 // including the map's approximate overhead
}

impl Engine for Store {
    type Options = Options;

    const MAX_KEY: u32 = 4096;
    const VOLATILE: bool = true;

    fn open(place: &Place<Options>) -> Result<Self> {
        let max_size = place.options.max_size / u64::from(place.n_partitions);
        Ok(Store { contents: RwLock::default(), max_size })
    }

    fn write(&self, entries: &[Entry]) -> Result {
        let mut contents = self.contents.write().unwrap();
        for entry in entries {
            let old = match entry.value {
                Some(value) => contents.entries.insert(entry.key.to_vec(), value.to_vec()),
                None => contents.entries.remove(entry.key),
            };
            contents.size += entry.value.map_or(0, |value| size_of(entry.key, value));
            contents.size -= old.map_or(0, |value| size_of(entry.key, &value));
        }
        Ok(())
    }

    fn scan(&self, first: &[u8], last: &[u8], reverse: bool, sink: Sink) -> Result {
        let contents = self.contents.read().unwrap();
        let mut range = contents.entries.range::<[u8], _>((Included(first), Included(last)));
        while let Some((key, value)) = if reverse { range.next_back() } else { range.next() } {
            if !sink(key, value) {
                break;
            }
        }
        Ok(())
    }

    fn stats(&self) -> Stats {
        let size = self.contents.read().unwrap().size;
        Stats { full: size >= self.max_size, memory_bytes: size }
    }
}

ringfort::storage_plugin!("my-plugin", Store);
