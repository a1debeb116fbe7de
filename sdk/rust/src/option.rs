//! The plugin options in a table definition. See [`options!`](crate::options).
use crate::abi::{rf_option, string_of};
use crate::note::text;
use alloc::string::String;

/// A struct that [`options!`](crate::options) has declared, or `()` for a plugin without options.
pub trait Options {
    /// # Safety
    /// `at` points to what the server has filled in according to this type's notes.
    #[doc(hidden)]
    unsafe fn read(at: *const u8) -> Self;
}

impl Options for () {
    unsafe fn read(_: *const u8) {}
}

/// Declares the options of a plugin, once in a plugin. The server reads the table definition file, checks it
/// and fills in the struct.
///
/// ```
/// ringfort::options! {
///     struct Options {
///         fanout: Int(10, 2, 100, "a level is this many times larger than the one above it"),
///         region: Text("", "only racks whose names begin so"),
///     }
/// }
/// ```
///
/// | declaration | type of the field | in a table definition file |
/// |---|---|---|
/// | `Int(default, min, max, doc)` | `i64` | `10` |
/// | `Size(default, min, max, doc)` | `u64`, bytes | `64MiB` |
/// | `Time(default, min, max, doc)` | `u64`, milliseconds | `30s` |
/// | `Bool(default, doc)` | `bool` | `true` |
/// | `Choice(default, "small\|large", doc)` | `usize`, the number of the word | `large` |
/// | `Text(default, doc)` | `String`, at most 127 bytes | `eu-west` |
#[macro_export]
macro_rules! options {
    ($(#[$about:meta])* $visible:vis struct $name:ident {
        $($field:ident: $kind:ident($($declared:expr),+ $(,)?)),+ $(,)?
    }) => {
        $(#[$about])*
        $visible struct $name {
            $(pub $field: <$crate::option::$kind as $crate::option::Kind>::Value,)+
        }

        impl $crate::Options for $name {
            unsafe fn read(mut at: *const u8) -> Self {
                $name { $($field: $crate::option::next::<$crate::option::$kind>(&mut at),)+ }
            }
        }

        $crate::option_notes!(0; $($field $kind ($($declared),+))+);
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! option_notes {
    ($offset:expr;) => {
        const _: () = assert!($offset <= 4096, "options take at most 4096 bytes");
    };
    ($offset:expr; $field:ident $kind:ident $declared:tt $($rest:tt)*) => {
        $crate::note!(
            rf_option,
            $crate::note::option(stringify!($field), $offset, $crate::option::$kind::declare $declared)
        );
        $crate::option_notes!(
            $offset + <$crate::option::$kind as $crate::option::Kind>::SIZE; $($rest)*
        );
    };
}

#[doc(hidden)]
pub trait Kind {
    type Value;
    const SIZE: usize = 8;
    /// # Safety
    /// `at` points to `SIZE` bytes that the server has filled in, at a multiple of 8.
    unsafe fn read(at: *const u8) -> Self::Value;
}

/// # Safety
/// As for [`Kind::read`].
#[doc(hidden)]
pub unsafe fn next<K: Kind>(at: &mut *const u8) -> K::Value {
    unsafe {
        let value = K::read(*at);
        *at = at.add(K::SIZE);
        value
    }
}

const fn declare(r#type: u32, words: &str, [def, min, max]: [i64; 3], doc: &str) -> rf_option {
    rf_option { name: [0; 32], doc: text(doc), text: text(words), def, min, max, r#type, offset: 0 }
}

macro_rules! number_kind {
    ($kind:ident, $value:ty, $convert:expr) => {
        #[doc(hidden)]
        pub struct $kind;

        impl Kind for $kind {
            type Value = $value;
            unsafe fn read(at: *const u8) -> $value {
                unsafe {
                    let convert: fn(i64) -> $value = $convert;
                    convert(*at.cast::<i64>())
                }
            }
        }
    };
}

number_kind!(Int, i64, |number| number);
number_kind!(Size, u64, |number| number as u64);
number_kind!(Time, u64, |number| number as u64);
number_kind!(Bool, bool, |number| number != 0);
number_kind!(Choice, usize, |number| number as usize);

impl Int {
    pub const fn declare(default: i64, min: i64, max: i64, doc: &str) -> rf_option {
        declare(1, "", [default, min, max], doc)
    }
}

impl Size {
    pub const fn declare(default: i64, min: i64, max: i64, doc: &str) -> rf_option {
        declare(2, "", [default, min, max], doc)
    }
}

impl Time {
    pub const fn declare(default: i64, min: i64, max: i64, doc: &str) -> rf_option {
        declare(3, "", [default, min, max], doc)
    }
}

impl Bool {
    pub const fn declare(default: bool, doc: &str) -> rf_option {
        declare(4, "", [default as i64, 0, 1], doc)
    }
}

impl Choice {
    pub const fn declare(default: i64, choices: &str, doc: &str) -> rf_option {
        declare(5, choices, [default, 0, 63], doc)
    }
}

#[doc(hidden)]
pub struct Text;

impl Kind for Text {
    type Value = String;
    const SIZE: usize = 128;
    unsafe fn read(at: *const u8) -> String {
        unsafe { String::from_utf8_lossy(string_of(at)).into_owned() }
    }
}

impl Text {
    pub const fn declare(default: &str, doc: &str) -> rf_option {
        declare(6, default, [0, 0, Self::SIZE as i64], doc)
    }
}
