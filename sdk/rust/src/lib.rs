//! Plugins for the Ringfort database, in safe Rust.
//!
//! A plugin implements one trait and names itself with one macro:
//!
//! | kind | trait | macro |
//! |---|---|---|
//! | conflict | [`conflict::Conflict`] | [`conflict_plugin!`] |
//! | conflict, only to replace JSON Patch | [`conflict::Update`] | [`update_plugin!`] |
//! | compaction | [`compaction::Compaction`] | [`compaction_plugin!`] |
//! | index | [`index::Index`] | [`index_plugin!`] |
//! | placement | [`placement::Placement`] | [`placement_plugin!`] |
//! | storage, with the feature `std` | `storage::Engine` | `storage_plugin!` |
//!
//! All but the last are policies. A policy is a `no_std` crate that is built with `panic = "abort"`.
//! It may use `alloc`, whose memory comes from the arena of the call and ends with it. A panic ends
//! the call as a failure of the plugin, and [`debug!`] prints a message.
//! `ringfort plugin new KIND NAME --language rust` makes a whole plugin, and the C headers state
//! the rules of each kind.
#![cfg_attr(not(feature = "std"), no_std)]
#![warn(missing_docs)]

extern crate alloc;

#[doc(hidden)]
pub mod abi;
pub mod compaction;
pub mod conflict;
#[doc(hidden)]
pub mod debug;
mod error;
pub mod index;
#[doc(hidden)]
pub mod note;
pub mod option;
pub mod placement;
// `cargo test` builds with unwinding and `std`, which brings its own allocator and panic handler.
#[cfg(all(panic = "abort", not(feature = "std")))]
mod runtime;
#[cfg(feature = "std")]
pub mod storage;

pub use error::{Error, Result};
pub use option::Options;
