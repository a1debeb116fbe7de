//! Tells the crate whether the compiler is older than 1.68, which needs a handler for failed allocations.
use std::{env, process::Command};

fn main() {
    let rustc = env::var_os("RUSTC").expect("cargo sets RUSTC");
    let output = Command::new(rustc).arg("--version").output().expect("rustc runs");
    let version = String::from_utf8_lossy(&output.stdout); // rustc 1.63.0
    let minor: u32 = version.split('.').nth(1).and_then(|n| n.parse().ok()).unwrap_or(u32::MAX);
    if minor < 68 {
        println!("cargo:rustc-cfg=before_1_68");
    }
    if minor >= 80 {
        println!("cargo:rustc-check-cfg=cfg(before_1_68)");
    }
    println!("cargo:rerun-if-changed=build.rs");
}
