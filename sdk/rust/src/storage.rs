//! Storage engines: an ordered map from byte strings to byte strings, with atomic batches. The
//! header `ringfort/storage_plugin.h` states the rules.
use crate::abi::{self, Instance, rf_bytes, rf_entry, rf_error, rf_sink};
use crate::abi::{rf_storage_in, rf_storage_ops, rf_storage_stats};
use crate::error::code_of;
use crate::{Error, Options, Result};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{ffi::OsStr, mem::size_of, os::unix::ffi::OsStrExt, path::Path};

/// What an instance is opened for: one partition of a table.
#[derive(Clone, Debug)]
pub struct Place<'a, O> {
    /// The plugin's options for this table.
    pub options: O,
    /// The name of the table.
    pub table: &'a str,
    /// The directory for all of the instance's files. It exists, and is empty for a new instance.
    pub dir: &'a Path,
    /// The instances of the table on this node: divide limits by it.
    pub n_partitions: u32,
}

/// A part of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// 1 to `MAX_KEY` bytes.
    pub key: &'a [u8],
    /// `None`: erase the entry, if there is one.
    pub value: Option<&'a [u8]>,
}

/// Takes a key and a value that a read has found. It copies them and does not block, so an engine
/// may call it under a lock. When it returns `false`, the read ends with `Ok`.
pub type Sink<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> bool;

/// The status that an instance reports.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stats {
    /// If true, the server rejects new values. `write` must still accept what was acknowledged.
    pub full: bool,
    /// What the instance holds in memory.
    pub memory_bytes: u64,
}

/// One instance of an engine. Dropping closes it, except in a crash.
///
/// It gets one call of `write` or `stats` at a time, and any number of concurrent reads, each on
/// any thread. A panic counts as [`Error::Failed`], unless the crate is built with `panic =
/// "abort"`: then it ends the node.
pub trait Engine: Send + Sync + Sized + 'static {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// The maximum key size in bytes, at least 64. The server stores items with longer keys
    /// elsewhere.
    const MAX_KEY: u32;
    /// True if the entries are lost when the instance closes.
    const VOLATILE: bool = false;
    /// The engine has its own `get`, which heeds `no_wait`, so a request thread may call it.
    const GETS_AT_ONCE: bool = false;

    /// Validates the options. If they are inconsistent, it returns [`Error::BadOptions`].
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// Must open what earlier versions of the engine have written, with any options.
    fn open(place: &Place<Self::Options>) -> Result<Self>;

    /// Puts and erases the entries, whose keys ascend: all or none, and durably.
    fn write(&self, entries: &[Entry]) -> Result;

    /// Gives the entries from `first` to `last`, both included, or with `reverse` from `last` down
    /// to `first`. `first` is not above `last`.
    fn scan(&self, first: &[u8], last: &[u8], reverse: bool, sink: Sink) -> Result;

    /// Returns the entry, if there is one. With `no_wait`, it returns [`Error::WouldWait`] rather
    /// than wait for a disk or a lock.
    fn get(&self, key: &[u8], no_wait: bool, sink: Sink) -> Result {
        if no_wait {
            return Err(Error::WouldWait);
        }
        self.scan(key, key, false, sink)
    }

    /// Called after `open` and after each `write`.
    fn stats(&self) -> Stats {
        Stats::default()
    }
}

/// Makes a type the plugin of this crate, with the crate's version:
/// `storage_plugin!("my-store", Store)`.
#[macro_export]
macro_rules! storage_plugin {
    ($name:expr, $engine:ty $(,)?) => {
        $crate::plugin!(5, $name, rf_storage_ops, $crate::abi::rf_storage_ops::of::<$engine>());
    };
}

#[doc(hidden)]
impl rf_storage_ops {
    pub const fn of<E: Engine>() -> Self {
        rf_storage_ops {
            size: size_of::<Self>() as u32,
            max_key: E::MAX_KEY,
            capabilities: E::VOLATILE as u64 | (E::GETS_AT_ONCE as u64) << 1,
            check: check::<E>,
            open: open::<E>,
            close: close::<E>,
            write: write::<E>,
            scan: scan::<E>,
            get: get::<E>,
            stats: stats::<E>,
        }
    }
}

/// A full disk is no [`Error::NoSpace`] here: only the engine knows that nothing has changed.
impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Error::Failed(error.to_string())
    }
}

/// A panic must not unwind into the server.
fn contain(work: impl FnOnce() -> Result) -> Result {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(Error::Failed(format!("panicked: {}", text.unwrap_or("without a text"))))
    })
}

unsafe fn give(sink: *mut rf_sink, key: &[u8], value: &[u8]) -> bool {
    unsafe {
        let raw = |bytes: &[u8]| rf_bytes { data: bytes.as_ptr(), size: bytes.len() as u64 };
        ((*sink).take)(sink, raw(key), raw(value)) != 0
    }
}

unsafe extern "C" fn check<E: Engine>(options: *const u8, error: *mut rf_error) -> i32 {
    unsafe {
        let error = &mut *error;
        code_of(contain(|| E::check(&Options::read(options))), error)
    }
}

unsafe extern "C" fn open<E: Engine>(
    input: &rf_storage_in,
    ret_instance: *mut Instance,
    error: *mut rf_error,
) -> i32 {
    unsafe {
        let error = &mut *error;
        let place = Place {
            options: Options::read(input.options),
            table: abi::name_of(input.table),
            dir: Path::new(OsStr::from_bytes(abi::string_of(input.dir))),
            n_partitions: input.n_partitions,
        };
        let keep = |engine: E| *ret_instance = Box::into_raw(Box::new(engine)).cast();
        code_of(contain(|| E::open(&place).map(keep)), error)
    }
}

unsafe extern "C" fn close<E: Engine>(instance: Instance) {
    unsafe {
        let engine = Box::from_raw(instance.cast::<E>());
        let _ = catch_unwind(AssertUnwindSafe(|| drop(engine))); // the panic hook has printed it
    }
}

unsafe extern "C" fn write<E: Engine>(
    instance: Instance,
    entries: *const rf_entry,
    n: u32,
    error: *mut rf_error,
) -> i32 {
    unsafe {
        let error = &mut *error;
        let entries: Vec<Entry> = abi::slice_of(entries, n as usize)
            .iter()
            .map(|entry| Entry {
                key: abi::bytes_of(entry.key),
                value: (entry.value.size != 0).then(|| abi::bytes_of(entry.value)),
            })
            .collect();
        code_of(contain(|| (*instance.cast::<E>()).write(&entries)), error)
    }
}

unsafe extern "C" fn scan<E: Engine>(
    instance: Instance,
    first: rf_bytes,
    last: rf_bytes,
    flags: u32,
    sink: *mut rf_sink,
    error: *mut rf_error,
) -> i32 {
    unsafe {
        let error = &mut *error;
        let (engine, reverse) = (&*instance.cast::<E>(), flags & 1 != 0);
        let (first, last) = (abi::bytes_of(first), abi::bytes_of(last));
        code_of(contain(|| engine.scan(first, last, reverse, &mut |k, v| give(sink, k, v))), error)
    }
}

unsafe extern "C" fn get<E: Engine>(
    instance: Instance,
    key: rf_bytes,
    flags: u32,
    sink: *mut rf_sink,
    error: *mut rf_error,
) -> i32 {
    unsafe {
        let error = &mut *error;
        let (engine, key, no_wait) = (&*instance.cast::<E>(), abi::bytes_of(key), flags & 2 != 0);
        code_of(contain(|| engine.get(key, no_wait, &mut |k, v| give(sink, k, v))), error)
    }
}

unsafe extern "C" fn stats<E: Engine>(instance: Instance, out: *mut rf_storage_stats) {
    unsafe {
        let out = &mut *out;
        if let Ok(stats) = catch_unwind(AssertUnwindSafe(|| (*instance.cast::<E>()).stats())) {
            out.full = stats.full.into();
            out.memory_bytes = stats.memory_bytes;
        }
    }
}
