//! Placement plugins: which nodes hold the copies.
use crate::abi::{self, rf_error, rf_placement_in, rf_placement_ops, rf_placement_out};
use crate::error::code_of;
use crate::{Options, Result};
use alloc::vec::Vec;
use core::{mem::size_of, slice};

/// A node that holds data.
#[derive(Clone, Copy, Debug, Default)]
pub struct Node<'a> {
    /// Stays the same while other nodes come and go.
    pub id: u64,
    /// As in its configuration.
    pub name: &'a str,
    /// Its place in `racks`.
    pub rack: usize,
    /// The number of its vnodes: the share of data that it should hold.
    pub weight: u32,
}

/// The whole ring. A position owns the tokens below its own, down to those of its predecessor.
#[derive(Clone, Debug, Default)]
pub struct Call<'a, O> {
    /// Those of the table.
    pub options: O,
    /// In the order of their names. Each has at least one position.
    pub nodes: Vec<Node<'a>>,
    /// Their names, in order.
    pub racks: Vec<&'a str>,
    /// Of each position, ascending.
    pub tokens: &'a [u64],
    /// The node of each position, as its place in `nodes`.
    pub owners: &'a [u16],
    /// At least 1, and at most the number of nodes.
    pub copies: usize,
}

impl<O> Call<'_, O> {
    /// The owners of the positions from this one on, round the ring and without an end.
    pub fn walk(&self, position: usize) -> impl Iterator<Item = u16> + '_ {
        self.owners[position..].iter().chain(self.owners.iter().cycle()).copied()
    }
}

/// A placement plugin.
pub trait Placement {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// Do the options fit together? If not, [`Error::BadOptions`](crate::Error::BadOptions).
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// Fills `replicas` with `copies` different nodes for each position, the preferred one first.
    /// All nodes must come to the same result, for any names of racks.
    fn place(call: &Call<Self::Options>, replicas: &mut [u16]) -> Result;
}

/// Makes a type the plugin of this crate, with the crate's version:
/// `placement_plugin!("my-place", Plugin)`.
#[macro_export]
macro_rules! placement_plugin {
    ($name:expr, $plugin:ty $(,)?) => {
        $crate::plugin!(3, $name, rf_placement_ops, $crate::abi::rf_placement_ops::of::<$plugin>());
    };
}

#[doc(hidden)]
impl rf_placement_ops {
    pub const fn of<P: Placement>() -> Self {
        let size = size_of::<Self>() as u32;
        rf_placement_ops {
            size,
            reserved: 0,
            capabilities: 0,
            check: check::<P>,
            place: place::<P>,
        }
    }
}

unsafe extern "C" fn check<P: Placement>(options: *const u8, error: *mut rf_error) -> i32 {
    let error = &mut *error;
    code_of(P::check(&Options::read(options)), error)
}

unsafe extern "C" fn place<P: Placement>(
    input: &rf_placement_in,
    out: *mut rf_placement_out,
) -> i32 {
    let out = &mut *out;
    let (n_positions, copies) = (input.n_positions as usize, input.copies as usize);
    let nodes = abi::elements_of(input.nodes, input.node_size, input.n_nodes).map(|node| Node {
        id: node.id,
        name: abi::name_of(node.name),
        rack: node.rack as usize,
        weight: node.weight,
    });
    let racks = abi::slice_of(input.racks, input.n_racks as usize);
    let call = Call {
        options: Options::read(input.options),
        nodes: nodes.collect(),
        racks: racks.iter().map(|&name| abi::name_of(name)).collect(),
        tokens: abi::slice_of(input.tokens, n_positions),
        owners: abi::slice_of(input.owners, n_positions),
        copies,
    };
    let replicas = slice::from_raw_parts_mut(out.replicas, n_positions * copies);
    code_of(P::place(&call, replicas), &mut out.error)
}
