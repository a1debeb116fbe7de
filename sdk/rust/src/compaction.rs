//! Compaction plugins choose which SSTables to compact.
use crate::abi::{self, rf_compaction_in, rf_compaction_ops, rf_compaction_out, rf_error};
use crate::error::code_of;
use crate::{Error, Options, Result};
use alloc::vec::Vec;
use core::mem::size_of;

pub use crate::abi::rf_run as Run;

/// The input of a call: the sorted runs of one storage partition.
#[derive(Clone, Debug, Default)]
pub struct Call<O> {
    /// The plugin's options for this table.
    pub options: O,
    /// The runs, newest first.
    pub runs: Vec<Run>,
    /// The current time, in milliseconds since the epoch.
    pub now_ms: u64,
    /// The maximum total size of a plan's inputs.
    pub free_bytes: u64,
}

/// The next compaction. The default is to do nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Indexes into `runs`, without duplicates and without busy runs.
    pub inputs: Vec<usize>,
    /// The output is split into files of this size; 0: one file.
    pub output_max_bytes: u64,
    /// Later calls see this as the `level` of the new runs.
    pub output_level: u32,
    /// The compaction backlog, in thousandths. From 1000, writes are throttled.
    pub pressure: u32,
}

/// A compaction plugin.
pub trait Compaction {
    /// From [`options!`](crate::options), or `()`.
    type Options: Options;

    /// Validates the options. If they are inconsistent, it returns [`Error::BadOptions`].
    fn check(_options: &Self::Options) -> Result {
        Ok(())
    }

    /// Plans the next compaction. Without new writes, it must eventually return an empty plan.
    fn pick(call: &Call<Self::Options>) -> Result<Plan>;
}

/// Makes a type the plugin of this crate, with the crate's version:
/// `compaction_plugin!("my-plan", Plugin)`.
#[macro_export]
macro_rules! compaction_plugin {
    ($name:expr, $plugin:ty $(,)?) => {
        $crate::plugin!(
            1,
            $name,
            rf_compaction_ops,
            $crate::abi::rf_compaction_ops::of::<$plugin>()
        );
    };
}

#[doc(hidden)]
impl rf_compaction_ops {
    pub const fn of<P: Compaction>() -> Self {
        let size = size_of::<Self>() as u32;
        rf_compaction_ops { size, reserved: 0, capabilities: 0, check: check::<P>, pick: pick::<P> }
    }
}

unsafe fn put(out: &mut rf_compaction_out, plan: &Plan, n_runs: u32) -> Result {
    unsafe {
        if plan.inputs.len() > n_runs as usize {
            return Err(Error::Failed("the plan has more inputs than there are runs".into()));
        }
        for (at, &number) in plan.inputs.iter().enumerate() {
            *out.inputs.add(at) = number.try_into().unwrap_or(u32::MAX);
        }
        out.n_inputs = plan.inputs.len() as u32;
        out.output_max_bytes = plan.output_max_bytes;
        out.output_level = plan.output_level;
        out.pressure = plan.pressure;
        Ok(())
    }
}

unsafe extern "C" fn check<P: Compaction>(options: *const u8, error: *mut rf_error) -> i32 {
    unsafe {
        let error = &mut *error;
        code_of(P::check(&Options::read(options)), error)
    }
}

unsafe extern "C" fn pick<P: Compaction>(
    input: &rf_compaction_in,
    out: *mut rf_compaction_out,
) -> i32 {
    unsafe {
        let out = &mut *out;
        let call = Call {
            options: Options::read(input.options),
            runs: abi::elements_of(input.runs, input.run_size, input.n_runs).copied().collect(),
            now_ms: input.now_ms,
            free_bytes: input.free_bytes,
        };
        code_of(P::pick(&call).and_then(|plan| put(out, &plan, input.n_runs)), &mut out.error)
    }
}
