//! Index plugins turn an item into terms, and a query into a range of terms. The header
//! `ringfort/index_plugin.h` states the rules.
use crate::abi::{self, rf_error, rf_index_in, rf_index_ops, rf_index_out};
use crate::error::code_of;
use crate::{Options, Result};
use alloc::vec::Vec;
use core::mem::size_of;

/// The terms that a query matches. Terms are compared byte by byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Match {
    /// One term. This is the fastest kind of query.
    Term(Vec<u8>),
    /// The terms that begin with these bytes; if there are none, all terms.
    Prefix(Vec<u8>),
    /// The terms from `low` on.
    Range {
        /// The lowest term that matches.
        low: Vec<u8>,
        /// Where the range ends.
        high: Vec<u8>,
        /// What `high` means.
        end: End,
    },
}

/// How a range ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Before the term `high`.
    BelowHigh = 0,
    /// With the term `high`.
    UpToHigh = 1,
    /// With the last term that begins with `high`; if that is empty, never.
    HighPrefix = 2,
}

/// An index plugin.
pub trait Index {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// Raise it whenever a new version gives any item other terms. Indexes are then rebuilt.
    const FORMAT: u32;

    /// Validates the options. If they are inconsistent, it returns
    /// [`Error::BadOptions`](crate::Error::BadOptions).
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// Calls `emit` for each term of the item. It gets any bytes that clients store, up to 64 MiB,
    /// and must not panic: an item that it does not understand has no terms.
    fn terms(options: &Self::Options, key: &[u8], value: &[u8], emit: impl FnMut(&[u8]));

    /// Converts a request's `where`, as JSON text. For a malformed one it returns
    /// [`Error::BadValue`](crate::Error::BadValue) with the correct form.
    fn query(options: &Self::Options, text: &[u8]) -> Result<Match>;
}

/// Makes a type the plugin of this crate, with the crate's version:
/// `index_plugin!("my-index", Plugin)`.
#[macro_export]
macro_rules! index_plugin {
    ($name:expr, $plugin:ty $(,)?) => {
        $crate::plugin!(6, $name, rf_index_ops, $crate::abi::rf_index_ops::of::<$plugin>(), 2);
    };
}

#[doc(hidden)]
impl rf_index_ops {
    pub const fn of<P: Index>() -> Self {
        rf_index_ops {
            size: size_of::<Self>() as u32,
            format: P::FORMAT,
            capabilities: 0,
            check: check::<P>,
            terms: terms::<P>,
            query: query::<P>,
        }
    }
}

unsafe extern "C" fn check<P: Index>(options: *const u8, error: *mut rf_error) -> i32 {
    unsafe { code_of(P::check(&Options::read(options)), &mut *error) }
}

// The server's state follows `out` in memory, so its callbacks must get the original pointer
// rather than one made from a reference.

unsafe extern "C" fn terms<P: Index>(input: &rf_index_in, out: *mut rf_index_out) -> i32 {
    unsafe {
        let (key, value) = (abi::bytes_of(input.key), abi::bytes_of(input.value));
        P::terms(&Options::read(input.options), key, value, |term| {
            ((*out).term)(out, term.as_ptr(), term.len() as u64)
        });
        0
    }
}

unsafe fn put(out: *mut rf_index_out, found: &Match) {
    let (low, high, end) = match found {
        Match::Term(term) => (term, term, End::UpToHigh),
        Match::Prefix(prefix) => (prefix, prefix, End::HighPrefix),
        Match::Range { low, high, end } => (low, high, *end),
    };
    let (low_size, high_size) = (low.len() as u64, high.len() as u64);
    unsafe { ((*out).range)(out, low.as_ptr(), low_size, high.as_ptr(), high_size, end as u32) }
}

unsafe extern "C" fn query<P: Index>(input: &rf_index_in, out: *mut rf_index_out) -> i32 {
    unsafe {
        let found = P::query(&Options::read(input.options), abi::bytes_of(input.value));
        code_of(found.map(|found| put(out, &found)), &mut (*out).error)
    }
}
