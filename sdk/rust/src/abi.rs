//! The structs of the C headers, under the same names. Plugins use the other modules instead.
#![allow(non_camel_case_types)]

use core::ffi::c_void;
use core::slice;

pub const RF_MAJOR: u16 = 2;
pub const RF_MINOR: u16 = 2;

#[repr(C)]
pub struct rf_error {
    pub text: [u8; 240],
}

#[repr(C)]
#[derive(Clone, Copy)]
pub struct rf_bytes {
    pub data: *const u8,
    pub size: u64,
}

#[repr(C)]
pub struct rf_call_arena {
    pub size: u32,
    pub reserved: u32,
    pub alloc: unsafe extern "C" fn(u64) -> *mut u8,
    pub release: unsafe extern "C" fn(*mut u8),
    pub fail: unsafe extern "C" fn(*const u8, u64) -> !,
    /// Present only if `size` includes it.
    pub debug: unsafe extern "C" fn(*const core::ffi::c_char, ...),
}

pub type Check = unsafe extern "C" fn(*const u8, *mut rf_error) -> i32;
pub type Operation<In, Out> = unsafe extern "C" fn(&In, *mut Out) -> i32;

/// The globally unique id of a write. A later write has a greater dot.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct rf_dot {
    /// 48 bits of milliseconds since the epoch, and 16 bits of a counter.
    pub stamp: u64,
    /// The id of the store that performed the write.
    pub store: u64,
}

#[repr(C)]
pub struct rf_value {
    pub bytes: rf_bytes,
    pub dot: rf_dot,
    pub expiry_ms: u64,
}

#[repr(C)]
pub struct rf_conflict_in {
    pub size: u32,
    pub value_size: u32,
    pub options: *const u8,
    pub values: *const rf_value,
    pub n_values: u32,
    pub flags: u32,
    pub key: rf_bytes,
    pub sent: rf_bytes,
    pub dot: rf_dot,
    pub scratch: *mut c_void,
    pub arena: *const rf_call_arena,
    pub now_ms: u64,
}

#[repr(C)]
pub struct rf_conflict_out {
    pub size: u32,
    pub n_kept: u32,
    pub kept: *mut u32,
    pub buffer: *mut u8,
    pub capacity: u64,
    pub put: u64,
    pub has_value: u32,
    pub error: rf_error,
    pub removes: u32,
    pub ttl_s: u64,
}

#[repr(C)]
pub struct rf_conflict_ops {
    pub size: u32,
    pub reserved: u32,
    pub capabilities: u64,
    pub check: Check,
    pub merge: Operation<rf_conflict_in, rf_conflict_out>,
    pub change: Option<Operation<rf_conflict_in, rf_conflict_out>>,
    pub show: Option<Operation<rf_conflict_in, rf_conflict_out>>,
    pub update: Option<Operation<rf_conflict_in, rf_conflict_out>>,
}

#[repr(C)]
pub struct rf_index_in {
    pub size: u32,
    pub reserved: u32,
    pub options: *const u8,
    pub key: rf_bytes,
    pub value: rf_bytes,
    pub arena: *const rf_call_arena,
}

#[repr(C)]
pub struct rf_index_out {
    pub size: u32,
    pub reserved: u32,
    pub term: unsafe extern "C" fn(*mut rf_index_out, *const u8, u64),
    pub range: unsafe extern "C" fn(*mut rf_index_out, *const u8, u64, *const u8, u64, u32),
    pub error: rf_error,
}

#[repr(C)]
pub struct rf_index_ops {
    pub size: u32,
    pub format: u32,
    pub capabilities: u64,
    pub check: Check,
    pub terms: Operation<rf_index_in, rf_index_out>,
    pub query: Operation<rf_index_in, rf_index_out>,
}

/// A sorted run: the output of one flush or compaction in one storage partition.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default)]
pub struct rf_run {
    /// Its number in the store.
    pub id: u64,
    /// Its size on the disk.
    pub size_bytes: u64,
    /// The number of its rows.
    pub rows: u64,
    /// The smallest token in it.
    pub first_token: u64,
    /// The greatest token in it.
    pub last_token: u64,
    /// The timestamp of its oldest write.
    pub min_stamp: u64,
    /// The timestamp of its newest write.
    pub max_stamp: u64,
    /// The latest expiry time of its rows, or `u64::MAX` if some row never expires.
    pub max_expiry_ms: u64,
    /// An estimate of the number of such rows at the time of the call.
    pub expired_rows: u64,
    /// An estimate of the number of such rows at the time of the call.
    pub purgeable_rows: u64,
    /// The `output_level` of the plan that wrote it; 0 after a flush.
    pub level: u32,
    /// 1 if it is being compacted, and must not be picked.
    pub busy: u32,
}

#[repr(C)]
pub struct rf_compaction_in {
    pub size: u32,
    pub run_size: u32,
    pub options: *const u8,
    pub runs: *const rf_run,
    pub n_runs: u32,
    pub reserved: u32,
    pub now_ms: u64,
    pub free_bytes: u64,
    pub scratch: *mut c_void,
    pub arena: *const rf_call_arena,
}

#[repr(C)]
pub struct rf_compaction_out {
    pub size: u32,
    pub n_inputs: u32,
    pub inputs: *mut u32,
    pub output_max_bytes: u64,
    pub output_level: u32,
    pub pressure: u32,
    pub error: rf_error,
}

#[repr(C)]
pub struct rf_compaction_ops {
    pub size: u32,
    pub reserved: u32,
    pub capabilities: u64,
    pub check: Check,
    pub pick: Operation<rf_compaction_in, rf_compaction_out>,
}

#[repr(C)]
pub struct rf_node {
    pub id: u64,
    pub name: *const u8,
    pub rack: u32,
    pub weight: u32,
}

#[repr(C)]
pub struct rf_placement_in {
    pub size: u32,
    pub node_size: u32,
    pub options: *const u8,
    pub nodes: *const rf_node,
    pub n_nodes: u32,
    pub n_racks: u32,
    pub tokens: *const u64,
    pub owners: *const u16,
    pub n_positions: u32,
    pub copies: u32,
    pub scratch: *mut c_void,
    pub arena: *const rf_call_arena,
    pub racks: *const *const u8,
}

#[repr(C)]
pub struct rf_placement_out {
    pub size: u32,
    pub reserved: u32,
    pub replicas: *mut u16,
    pub error: rf_error,
}

#[repr(C)]
pub struct rf_placement_ops {
    pub size: u32,
    pub reserved: u32,
    pub capabilities: u64,
    pub check: Check,
    pub place: Operation<rf_placement_in, rf_placement_out>,
}

#[repr(C)]
pub struct rf_entry {
    pub key: rf_bytes,
    pub value: rf_bytes,
}

#[repr(C)]
pub struct rf_sink {
    pub take: unsafe extern "C" fn(*mut rf_sink, rf_bytes, rf_bytes) -> i32,
}

#[repr(C)]
pub struct rf_storage_in {
    pub size: u32,
    pub n_partitions: u32,
    pub options: *const u8,
    pub table: *const u8,
    pub dir: *const u8,
}

#[repr(C)]
pub struct rf_storage_stats {
    pub size: u32,
    pub full: u32,
    pub memory_bytes: u64,
}

pub type Instance = *mut c_void;
pub type Scan =
    unsafe extern "C" fn(Instance, rf_bytes, rf_bytes, u32, *mut rf_sink, *mut rf_error) -> i32;

#[repr(C)]
pub struct rf_storage_ops {
    pub size: u32,
    pub max_key: u32,
    pub capabilities: u64,
    pub check: Check,
    pub open: unsafe extern "C" fn(&rf_storage_in, *mut Instance, *mut rf_error) -> i32,
    pub close: unsafe extern "C" fn(Instance),
    pub write: unsafe extern "C" fn(Instance, *const rf_entry, u32, *mut rf_error) -> i32,
    pub scan: Scan,
    pub get: unsafe extern "C" fn(Instance, rf_bytes, u32, *mut rf_sink, *mut rf_error) -> i32,
    pub stats: unsafe extern "C" fn(Instance, *mut rf_storage_stats),
}

#[repr(C)]
#[derive(Clone, Copy)]
pub struct rf_option {
    pub name: [u8; 32],
    pub doc: [u8; 160],
    pub text: [u8; 128],
    pub def: i64,
    pub min: i64,
    pub max: i64,
    pub r#type: u32,
    pub offset: u32,
}

#[repr(C)]
pub struct rf_example {
    pub text: [u8; 64],
}

#[repr(C)]
pub struct rf_plugin_note {
    pub major: u16,
    pub minor: u16,
    pub kind: u16,
    pub io_version: u16,
    pub ops_size: u32,
    pub reserved2: u32,
    pub name: [u8; 64],
    pub version: [u8; 32],
}

// The functions below turn the server's pointers into references. The caller chooses a lifetime
// that ends with the call.

/// An empty array of the server may have no address, which a slice must have.
pub(crate) unsafe fn slice_of<'a, T>(data: *const T, n: usize) -> &'a [T] {
    unsafe { if n == 0 { &[] } else { slice::from_raw_parts(data, n) } }
}

pub(crate) unsafe fn bytes_of<'a>(bytes: rf_bytes) -> &'a [u8] {
    unsafe { slice_of(bytes.data, bytes.size as usize) }
}

/// The elements of an array. They may be larger in the server than here.
pub(crate) unsafe fn elements_of<'a, T: 'a>(
    array: *const T,
    stride: u32,
    n: u32,
) -> impl Iterator<Item = &'a T> {
    unsafe {
        (0..n as usize).map(move |i| &*array.cast::<u8>().add(i * stride as usize).cast::<T>())
    }
}

/// The bytes before the NUL.
pub(crate) unsafe fn string_of<'a>(text: *const u8) -> &'a [u8] {
    unsafe {
        let mut size = 0;
        while *text.add(size) != 0 {
            size += 1;
        }
        slice_of(text, size)
    }
}

/// The name of a node, a rack or a table. These are ASCII.
pub(crate) unsafe fn name_of<'a>(text: *const u8) -> &'a str {
    unsafe { core::str::from_utf8(string_of(text)).unwrap_or_default() }
}
