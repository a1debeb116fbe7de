# The toolchain of the preset `aarch64`. tools/prepare_aarch64.sh makes the sysroot and bin/emulate.
get_filename_component(place ${CMAKE_CURRENT_LIST_DIR}/../build/aarch64 ABSOLUTE)
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER clang-22) # Debian 12's cross-compiling GCC lacks C23
set(CMAKE_C_COMPILER_TARGET aarch64-linux-gnu)
set(CMAKE_C_COMPILER_EXTERNAL_TOOLCHAIN /usr) # libgcc is outside the sysroot, with the cross-compiling GCC
set(CMAKE_SYSROOT ${place}/sysroot)
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_CROSSCOMPILING_EMULATOR ${place}/bin/emulate)
set(CMAKE_EXECUTABLE_SUFFIX_C .aarch64)
set(CMAKE_EXE_LINKER_FLAGS_INIT "\"-Wl,-rpath-link,${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu\"")
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig)
