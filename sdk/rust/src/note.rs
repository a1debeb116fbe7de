//! Notes: data in the file, which the loader reads before any code of the plugin runs. All of this
//! is for the macros, and runs in the compiler.
use crate::abi::{RF_MAJOR, rf_example, rf_option, rf_plugin_note};
use core::mem::size_of;

/// An ELF note.
#[repr(C, align(8))]
pub struct Note<Body> {
    owner_size: u32,
    size: u32,
    number: u32,
    owner: [u8; 12],
    body: Body,
}

const fn note<Body>(number: u32, body: Body) -> Note<Body> {
    Note { owner_size: 9, size: size_of::<Body>() as u32, number, owner: text("Ringfort"), body }
}

/// A C string in an array.
pub const fn text<const N: usize>(text: &str) -> [u8; N] {
    assert!(text.len() < N, "this text is too long for its note");
    let mut array = [0; N];
    let mut i = 0;
    while i < text.len() {
        array[i] = text.as_bytes()[i];
        i += 1;
    }
    array
}

pub const fn plugin<Ops>(minor: u16, kind: u16, name: &str, version: &str) -> Note<rf_plugin_note> {
    let body = rf_plugin_note {
        major: RF_MAJOR,
        minor,
        kind,
        io_version: 0,
        ops_size: size_of::<Ops>() as u32,
        reserved2: 0,
        name: text(name),
        version: text(version),
    };
    note(0x5246_0003, body)
}

pub const fn option(name: &str, offset: usize, declared: rf_option) -> Note<rf_option> {
    note(0x5246_0004, rf_option { name: text(name), offset: offset as u32, ..declared })
}

pub const fn example(example: &str) -> Note<rf_example> {
    note(0x5246_0005, rf_example { text: text(example) })
}

#[doc(hidden)]
#[macro_export]
macro_rules! note {
    ($body:ident, $note:expr) => {
        const _: () = {
            #[used]
            #[unsafe(link_section = ".note.ringfort")]
            static NOTE: $crate::note::Note<$crate::abi::$body> = $note;
        };
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! plugin {
    // What needs nothing of ABI 2.2 also loads into a server of 2.1.
    ($kind:literal, $name:expr, $type:ident, $ops:expr) => {
        $crate::plugin!($kind, $name, $type, $ops, 1);
    };
    ($kind:literal, $name:expr, $type:ident, $ops:expr, $minor:expr) => {
        #[unsafe(export_name = "ringfort_plugin")]
        static RINGFORT_PLUGIN: $crate::abi::$type = $ops;
        $crate::note!(
            rf_plugin_note,
            $crate::note::plugin::<$crate::abi::$type>(
                $minor,
                $kind,
                $name,
                env!("CARGO_PKG_VERSION")
            )
        );
    };
}

/// Declares what clients may send to a table with this conflict or index plugin, each
/// at most 63 bytes.
/// `ringfort plugin check` makes its cases of these. One with `change` or `update` needs two.
#[macro_export]
macro_rules! examples {
    ($($text:expr),+ $(,)?) => {
        $($crate::note!(rf_example, $crate::note::example($text));)+
    };
}
