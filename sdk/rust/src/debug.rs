//! Debug messages of policies.
use core::fmt;

/// Prints a debug message of up to 239 bytes, with the arguments of `format!`.
///
/// `ringfort plugin check` shows the last 64 messages of a call, and so does a node's log at level
/// debug. With `std`, as in `cargo test` or a storage engine, it prints to standard error.
#[macro_export]
macro_rules! debug {
    ($($argument:tt)+) => {
        $crate::debug::print(::core::format_args!($($argument)+))
    };
}

#[cfg(all(panic = "abort", not(feature = "std")))]
pub fn print(message: fmt::Arguments) {
    crate::runtime::print(message);
}

#[cfg(not(all(panic = "abort", not(feature = "std"))))]
pub fn print(message: fmt::Arguments) {
    extern crate std;
    std::eprintln!("{message}");
}
