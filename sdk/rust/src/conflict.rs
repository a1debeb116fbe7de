//! Conflict plugins resolve concurrent values.
use crate::abi::{self, rf_conflict_in, rf_conflict_ops, rf_conflict_out, rf_error};
use crate::error::code_of;
use crate::{Error, Options, Result};
use alloc::vec::Vec;
use core::marker::PhantomData;
use core::mem::size_of;

pub use crate::abi::rf_dot as Dot;

/// One of the values of a key.
#[derive(Clone, Copy, Debug, Default)]
pub struct Value<'a> {
    /// The value, which may be empty.
    pub bytes: &'a [u8],
    /// The write that made it.
    pub dot: Dot,
    /// The expiry time in milliseconds since the epoch, or 0 if the value never expires.
    pub expiry_ms: u64,
}

/// The input of a call.
#[derive(Clone, Debug, Default)]
pub struct Call<'a, O> {
    /// The plugin's options for this table.
    pub options: O,
    /// The key of the item.
    pub key: &'a [u8],
    /// The values, ordered by dot. `merge` gets at least one, `show` exactly one, and the other
    /// functions at most one.
    pub values: Vec<Value<'a>>,
    /// In `merge`: true for a write, whose value is the last one, and false for a read.
    pub writing: bool,
    /// The values hold every write that was acknowledged before this call.
    pub sees_all: bool,
}

/// The result of `merge`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Merged {
    /// Keep the values with these indexes into `values`: at least one, without duplicates.
    Keep(Vec<usize>),
    /// One new value.
    Value(Vec<u8>),
}

/// A conflict plugin.
pub trait Conflict {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// `merge` makes one value that contains all it was given, so a write replaces all that its
    /// replica holds. A table with data then cannot change its plugin. [`Change`] implies it.
    const MERGES: bool = false;

    /// Validates the options. If they are inconsistent, it returns [`Error::BadOptions`].
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// Resolves concurrent values. It must be commutative, associative and idempotent.
    fn merge(call: &Call<Self::Options>) -> Result<Merged>;
}

/// For plugins whose clients send changes rather than values.
pub trait Change: Conflict {
    /// The new value, made of at most one old value and what the client sent in the write `dot`.
    fn change(call: &Call<Self::Options>, sent: &[u8], dot: Dot) -> Result<Vec<u8>>;
}

/// For plugins whose clients read a different form than the stored one.
pub trait Show: Conflict {
    /// What a client gets for the one value of the call.
    fn show(call: &Call<Self::Options>) -> Result<Vec<u8>>;
}

/// The result of an update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Updated {
    /// It stays as it is.
    Same,
    /// It gets this value, and keeps its expiry unless the client has asked for another.
    Value(Vec<u8>),
    /// It gets this value, and expires so many seconds from now.
    Expiring(Vec<u8>, u64),
    /// It is deleted.
    Removed,
}

/// A conflict plugin in which the latest write wins, and that performs `PATCH` in its own way.
pub trait Update {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// Validates the options. If they are inconsistent, it returns [`Error::BadOptions`].
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// The call has the item's value, or none if there is no item. The server stores the result
    /// only if the item has not changed meanwhile, and otherwise calls again. `now_ms` is the
    /// node's clock.
    fn update(call: &Call<Self::Options>, sent: &[u8], now_ms: u64) -> Result<Updated>;
}

/// Makes a type that implements [`Update`] the plugin of this crate: `update_plugin!("my-rule", Plugin)`.
#[macro_export]
macro_rules! update_plugin {
    ($name:expr, $plugin:ty $(,)?) => {
        $crate::plugin!(
            2,
            $name,
            rf_conflict_ops,
            $crate::abi::rf_conflict_ops::of_update::<$plugin>(),
            $crate::abi::RF_MINOR
        );
    };
}

/// Makes a type the plugin of this crate, with the crate's version:
/// `conflict_plugin!("my-merge", Plugin)`. Add `change` or `show` if it implements [`Change`] or
/// [`Show`]: `conflict_plugin!("my-counter", Plugin, change, show)`.
#[macro_export]
macro_rules! conflict_plugin {
    ($name:expr, $plugin:ty $(, $more:ident)* $(,)?) => {
        $crate::plugin!(
            2,
            $name,
            rf_conflict_ops,
            $crate::abi::rf_conflict_ops::of::<$plugin>()$(.$more::<$plugin>())*
        );
    };
}

const RF_LATEST_WINS: u64 = 1;
const RF_MERGES: u64 = 2;

/// The conflict plugin around an [`Update`].
struct LatestWins<P>(PhantomData<P>);

impl<P: Update> Conflict for LatestWins<P> {
    type Options = P::Options;

    fn check(options: &Self::Options) -> Result {
        P::check(options)
    }

    fn merge(call: &Call<Self::Options>) -> Result<Merged> {
        Ok(Merged::Keep(alloc::vec![call.values.len() - 1]))
    }
}

#[doc(hidden)]
impl rf_conflict_ops {
    pub const fn of<P: Conflict>() -> Self {
        rf_conflict_ops {
            size: size_of::<Self>() as u32,
            reserved: 0,
            capabilities: if P::MERGES { RF_MERGES } else { 0 },
            check: check::<P>,
            merge: merge::<P>,
            change: None,
            show: None,
            update: None,
        }
    }

    pub const fn of_update<P: Update>() -> Self {
        let ops = Self::of::<LatestWins<P>>();
        rf_conflict_ops { capabilities: RF_LATEST_WINS, update: Some(update::<P>), ..ops }
    }

    pub const fn change<P: Change>(self) -> Self {
        rf_conflict_ops { capabilities: RF_MERGES, change: Some(change::<P>), ..self }
    }

    pub const fn show<P: Show>(self) -> Self {
        rf_conflict_ops { show: Some(show::<P>), ..self }
    }
}

unsafe fn call_of<O: Options>(input: &rf_conflict_in) -> Call<'_, O> {
    unsafe {
        let values = abi::elements_of(input.values, input.value_size, input.n_values);
        Call {
            options: O::read(input.options),
            key: abi::bytes_of(input.key),
            values: values
                .map(|one| Value {
                    bytes: abi::bytes_of(one.bytes),
                    dot: one.dot,
                    expiry_ms: one.expiry_ms,
                })
                .collect(),
            writing: input.flags & 1 != 0,
            sees_all: input.flags & 2 != 0,
        }
    }
}

/// If the value does not fit, the server calls again with more room.
unsafe fn put(out: &mut rf_conflict_out, value: &[u8]) {
    unsafe {
        out.put = value.len() as u64;
        out.has_value = 1;
        if out.put <= out.capacity {
            out.buffer.copy_from_nonoverlapping(value.as_ptr(), value.len());
        }
    }
}

unsafe fn keep(out: &mut rf_conflict_out, kept: &[usize], n_values: u32) -> Result {
    unsafe {
        if kept.len() > n_values as usize {
            return Err(Error::Failed("more values survive than exist".into()));
        }
        for (at, &number) in kept.iter().enumerate() {
            *out.kept.add(at) = number.try_into().unwrap_or(u32::MAX);
        }
        out.n_kept = kept.len() as u32;
        Ok(())
    }
}

unsafe extern "C" fn check<P: Conflict>(options: *const u8, error: *mut rf_error) -> i32 {
    unsafe {
        let error = &mut *error;
        code_of(P::check(&Options::read(options)), error)
    }
}

unsafe extern "C" fn merge<P: Conflict>(input: &rf_conflict_in, out: *mut rf_conflict_out) -> i32 {
    unsafe {
        let out = &mut *out;
        let result = P::merge(&call_of(input)).and_then(|merged| match merged {
            Merged::Keep(kept) => keep(out, &kept, input.n_values),
            Merged::Value(value) => {
                put(out, &value);
                Ok(())
            }
        });
        code_of(result, &mut out.error)
    }
}

unsafe extern "C" fn change<P: Change>(input: &rf_conflict_in, out: *mut rf_conflict_out) -> i32 {
    unsafe {
        let out = &mut *out;
        let value = P::change(&call_of(input), abi::bytes_of(input.sent), input.dot);
        code_of(value.map(|value| put(out, &value)), &mut out.error)
    }
}

unsafe extern "C" fn show<P: Show>(input: &rf_conflict_in, out: *mut rf_conflict_out) -> i32 {
    unsafe {
        let out = &mut *out;
        code_of(P::show(&call_of(input)).map(|value| put(out, &value)), &mut out.error)
    }
}

unsafe extern "C" fn update<P: Update>(input: &rf_conflict_in, out: *mut rf_conflict_out) -> i32 {
    unsafe {
        let out = &mut *out;
        let updated = P::update(&call_of(input), abi::bytes_of(input.sent), input.now_ms);
        let result = updated.map(|updated| match updated {
            Updated::Same => {}
            Updated::Value(value) => put(out, &value),
            Updated::Expiring(value, ttl_s) => {
                put(out, &value);
                out.ttl_s = ttl_s;
            }
            Updated::Removed => out.removes = 1,
        });
        code_of(result, &mut out.error)
    }
}
