//! Placement plugins choose which nodes hold the replicas.
use crate::abi::{self, rf_error, rf_placement_in, rf_placement_ops, rf_placement_out};
use crate::error::code_of;
use crate::{Options, Result};
use alloc::vec::Vec;
use core::{mem::size_of, slice};

/// A node that holds data.
#[derive(Clone, Copy, Debug, Default)]
pub struct Node<'a> {
    /// The node's id, which does not change when other nodes join or leave.
    pub id: u64,
    /// The node's configured name.
    pub name: &'a str,
    /// The index of its rack in `racks`.
    pub rack: usize,
    /// The number of its vnodes: the share of data that it should hold.
    pub weight: u32,
}

/// The whole ring. A position is a vnode, and owns the tokens below its own, down to its
/// predecessor's.
#[derive(Clone, Debug, Default)]
pub struct Call<'a, O> {
    /// The plugin's options for this table.
    pub options: O,
    /// The nodes, ordered by name. Each has at least one position.
    pub nodes: Vec<Node<'a>>,
    /// The names of the racks, in order.
    pub racks: Vec<&'a str>,
    /// The token of each position, ascending.
    pub tokens: &'a [u64],
    /// The node of each position, as an index into `nodes`.
    pub owners: &'a [u16],
    /// The replication factor: at least 1, and at most the number of nodes.
    pub copies: usize,
}

impl<O> Call<'_, O> {
    /// Iterates endlessly around the ring from this position, and yields each position's owner.
    pub fn walk(&self, position: usize) -> impl Iterator<Item = u16> + '_ {
        self.owners[position..].iter().chain(self.owners.iter().cycle()).copied()
    }
}

/// A placement plugin.
pub trait Placement {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// Validates the options. If they are inconsistent, it returns
    /// [`Error::BadOptions`](crate::Error::BadOptions).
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
    unsafe {
        let error = &mut *error;
        code_of(P::check(&Options::read(options)), error)
    }
}

unsafe extern "C" fn place<P: Placement>(
    input: &rf_placement_in,
    out: *mut rf_placement_out,
) -> i32 {
    unsafe {
        let out = &mut *out;
        let (n_positions, copies) = (input.n_positions as usize, input.copies as usize);
        let nodes =
            abi::elements_of(input.nodes, input.node_size, input.n_nodes).map(|node| Node {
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
}
