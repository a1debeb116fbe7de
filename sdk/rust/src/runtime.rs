//! The runtime support that `core` and `alloc` need in a policy plugin. Memory comes from the
//! call's arena, and a panic ends the call as a failure.
use crate::abi::{rf_call_arena, rf_error};
use crate::error::Reason;
use core::alloc::{GlobalAlloc, Layout};
use core::ptr::null_mut;
use core::sync::atomic::{AtomicPtr, Ordering};

/// The loader sets it before the first call.
#[unsafe(export_name = "ringfort_arena")]
static ARENA: AtomicPtr<rf_call_arena> = AtomicPtr::new(null_mut());

/// The alignment of every block of the arena.
const ALIGNMENT: usize = 16;

#[link(name = "c")] // for memcpy and the like
unsafe extern "C" {}

/// It is a raw pointer, because an older server's struct is shorter than ours.
fn arena() -> *const rf_call_arena {
    ARENA.load(Ordering::Relaxed)
}

pub(crate) fn print(message: core::fmt::Arguments) {
    if unsafe { (*arena()).size } as usize > core::mem::offset_of!(rf_call_arena, debug) {
        let mut buffer = rf_error { text: [0; 240] };
        Reason::new(&mut buffer, message);
        unsafe { ((*arena()).debug)(c"%s".as_ptr(), buffer.text.as_ptr()) }
    }
}

struct Allocator;

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

// For a larger alignment, the address of the arena's block lies just before the aligned one.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if layout.align() <= ALIGNMENT {
                return ((*arena()).alloc)(layout.size() as u64);
            }
            let block = ((*arena()).alloc)(layout.size().saturating_add(layout.align()) as u64);
            if block.is_null() {
                return block;
            }
            let aligned = block.add(layout.align() - block as usize % layout.align());
            *aligned.cast::<*mut u8>().sub(1) = block;
            aligned
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            let is_moved = layout.align() > ALIGNMENT;
            ((*arena()).release)(if is_moved { *block.cast::<*mut u8>().sub(1) } else { block });
        }
    }
}

#[panic_handler]
fn fail(panic: &core::panic::PanicInfo) -> ! {
    let mut error = rf_error { text: [0; 240] };
    let size = Reason::new(&mut error, format_args!("{panic}")).size;
    for byte in error.text.iter_mut().filter(|byte| **byte == b'\n') {
        *byte = b' ';
    }
    unsafe { ((*arena()).fail)(error.text.as_ptr(), size as u64) }
}

// `core` and `alloc` were compiled for unwinding, so they refer to these. Nothing unwinds.

#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() -> ! {
    unreachable!()
}

#[unsafe(export_name = "_Unwind_Resume")]
extern "C" fn unwind_resume() -> ! {
    unreachable!()
}
