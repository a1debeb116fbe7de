cmake_minimum_required(VERSION 3.31...4.4)
project(ringfort VERSION 0.5.0 LANGUAGES C)

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

# lld links the test programs of a debug build in a third of the time.
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=lld RF_HAS_LLD)
if(RF_HAS_LLD AND CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_link_options(-fuse-ld=lld)
endif()

option(RF_ASAN "Address and undefined-behaviour sanitizers" OFF)
option(RF_TSAN "Thread sanitizer" OFF)
option(RF_COVERAGE "Coverage counters" OFF)
option(RF_FUZZ "Build the libFuzzer targets (clang)" OFF)
option(RF_SLOW_ASSERTS "Assertions that cost more than what they guard" OFF)

# The project is developed with GCC 16 and CMake 4.4. The lowest versions are those of Debian 13, so that its own tools can build the packages.
# docs/install.md names them, too.
if((CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 14) OR
   (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 19))
    message(FATAL_ERROR "Ringfort needs gcc 14 or clang 19 for C23, and this compiler is ${CMAKE_C_COMPILER_VERSION}")
endif()
include(CheckCSourceCompiles)
check_c_source_compiles("#include <features.h>
    int main(void) { _Static_assert(__GLIBC_PREREQ(2, 34), \"\"); }" RF_HAS_GLIBC)
if(NOT RF_HAS_GLIBC)
    unset(RF_HAS_GLIBC CACHE)
    message(FATAL_ERROR "Ringfort needs glibc 2.34 or later")
endif()
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET openssl>=3.0)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv>=1.42)
pkg_check_modules(YAML REQUIRED IMPORTED_TARGET yaml-0.1>=0.2.2)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson>=2.13)
pkg_check_modules(LZ4 REQUIRED IMPORTED_TARGET liblz4>=1.9.3)
pkg_check_modules(ZSTD REQUIRED IMPORTED_TARGET libzstd>=1.4.8)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash>=0.8) # before that, XXH3 gave other hashes
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal>=2.30)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl>=7.76)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2>=1.43)
pkg_check_modules(EXPAT REQUIRED IMPORTED_TARGET expat>=2.2)
pkg_check_modules(LMDB REQUIRED IMPORTED_TARGET lmdb>=0.9.24)

include(CheckSymbolExists)
include(CMakePushCheckState)
cmake_push_check_state(RESET)
# Some systems turn fortification on themselves, and at a higher level.
set(CMAKE_REQUIRED_FLAGS -O2)
check_symbol_exists(_FORTIFY_SOURCE features.h RF_IS_FORTIFIED)
# This came with nghttp2 1.57, and distributions have added it to earlier versions.
set(CMAKE_REQUIRED_LIBRARIES PkgConfig::NGHTTP2)
check_symbol_exists(nghttp2_option_set_stream_reset_rate_limit nghttp2/nghttp2.h RF_HAS_RESET_LIMIT)
cmake_pop_check_state()
if(RF_HAS_RESET_LIMIT)
    set_source_files_properties(src/server/http/http2.c PROPERTIES COMPILE_DEFINITIONS RF_HAS_RESET_LIMIT)
endif()

# Compiler flags for all sources. Assertions stay on in every build. Only the presets make warnings errors, since each new compiler has new ones.
# Users build the preset `release` too, so that one does it only where the variable CI is set.
add_library(rf_flags INTERFACE)
target_compile_definitions(rf_flags INTERFACE _POSIX_C_SOURCE=200809L _DEFAULT_SOURCE
    RF_VERSION="${PROJECT_VERSION}" $<$<BOOL:${RF_SLOW_ASSERTS}>:RF_SLOW_ASSERTS>)
target_include_directories(rf_flags INTERFACE ${CMAKE_SOURCE_DIR}/src ${CMAKE_SOURCE_DIR}/include)
target_compile_options(rf_flags INTERFACE -Wall -Wextra -Wshadow -Wconversion
    -Wstrict-prototypes -Wmissing-prototypes -Wvla -Wundef -Wformat=2 -Wswitch-enum
    -fno-omit-frame-pointer -fstack-protector-strong
    $<$<AND:$<CONFIG:Release>,$<NOT:$<BOOL:${RF_IS_FORTIFIED}>>>:-D_FORTIFY_SOURCE=2>)
target_link_options(rf_flags INTERFACE -Wl,-z,relro,-z,now)
# A compiler from outside the system has its own libgcc_s, which no package provides, so its stack unwinder is linked statically. The
# system's unwinder stays shared, because it imports _dl_find_object of glibc 2.35.
if(NOT CMAKE_C_IMPLICIT_LINK_DIRECTORIES MATCHES "(^|;)/usr/lib(64)?/gcc")
    target_link_options(rf_flags INTERFACE -static-libgcc)
endif()
# gcc copies and clears structs of some hundred bytes, such as events, with `rep` instructions, which start slowly. The C library
# chooses the best instructions for the processor.
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    target_compile_options(rf_flags INTERFACE $<$<CONFIG:Release>:-mstringop-strategy=libcall>)
endif()
if(RF_ASAN)
    target_compile_options(rf_flags INTERFACE -fsanitize=address,undefined -fno-sanitize-recover=all)
    target_link_options(rf_flags INTERFACE -fsanitize=address,undefined)
endif()
if(RF_TSAN)
    target_compile_options(rf_flags INTERFACE -fsanitize=thread)
    target_link_options(rf_flags INTERFACE -fsanitize=thread)
endif()
if(RF_COVERAGE)
    # Atomic counters are right with several threads. Unit tests get none: they contain plugins, which may not write to globals.
    target_compile_options(rf_flags INTERFACE "$<$<NOT:$<BOOL:$<TARGET_PROPERTY:RF_UNIT_TEST>>>:--coverage;-fprofile-update=atomic>")
    target_link_options(rf_flags INTERFACE --coverage)
endif()
if(RF_FUZZ)
    target_compile_options(rf_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()

# One library per folder of src/ (docs/layers.txt), from all source files in it.
function(rf_room folder)
    string(REPLACE / _ name ${folder})
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/${folder}/*.c)
    list(FILTER sources EXCLUDE REGEX "/(main|host_[a-z]+)\\.c$")
    add_library(rf_${name} STATIC ${sources})
    target_link_libraries(rf_${name} PUBLIC rf_flags ${ARGN})
endfunction()

rf_room(base PkgConfig::XXHASH)
file(GLOB host_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/src/base/host_*.c)
add_library(rf_host STATIC ${host_sources}) # the part of base that performs I/O
target_link_libraries(rf_host PUBLIC rf_flags rf_base PkgConfig::ISAL)
target_link_libraries(rf_base PUBLIC rf_host)
rf_room(format rf_base)
rf_room(store_api rf_base rf_format)
rf_room(config rf_base PkgConfig::YAML)
rf_room(plugins/call rf_base rf_store_api Threads::Threads)
# Its assembler and its variables refer to each other by name.
set_source_files_properties(src/plugins/call/switch.c PROPERTIES COMPILE_OPTIONS -fno-lto)
# At -O1 each word that xxHash reads is a call of the sanitizer's memcpy, which makes a hash several times slower.
set_source_files_properties(src/base/hash.c PROPERTIES COMPILE_OPTIONS $<$<BOOL:${RF_ASAN}>:-O2>)
rf_room(ring rf_base rf_plugins_call)
rf_room(core rf_base rf_format rf_store_api rf_ring)
rf_room(storage rf_base rf_format rf_store_api rf_plugins_call PkgConfig::LZ4 PkgConfig::ZSTD Threads::Threads)
rf_room(plugins/load rf_base rf_config rf_plugins_call ${CMAKE_DL_LIBS})
# The names that a policy plugin may import. The documented list is compiled into the server.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/docs/plugin-symbols.txt)
file(STRINGS ${CMAKE_SOURCE_DIR}/docs/plugin-symbols.txt symbols REGEX "^[^#]")
list(TRANSFORM symbols REPLACE "(.+)" "    \"\\1\",\n" OUTPUT_VARIABLE symbol_lines)
string(CONCAT symbol_lines ${symbol_lines})
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/plugin_symbols.c CONTENT
"#include \"plugins/load/elf_imports.h\"

const char *const rf_plugin_symbols[] = {
${symbol_lines}};
const uint32_t rf_n_plugin_symbols = sizeof(rf_plugin_symbols) / sizeof(rf_plugin_symbols[0]);
")
target_sources(rf_plugins_load PRIVATE ${CMAKE_BINARY_DIR}/plugin_symbols.c)
if(RF_ASAN OR RF_TSAN)
    target_compile_definitions(rf_plugins_load PRIVATE RF_SANITIZED)
endif()
rf_room(io rf_base PkgConfig::UV PkgConfig::OPENSSL Threads::Threads)
rf_room(hooks rf_base rf_format rf_config rf_storage rf_plugins_call rf_plugins_load rf_io)
rf_room(http rf_base rf_io PkgConfig::OPENSSL)
rf_room(upgrade rf_base rf_format rf_storage)
rf_room(server rf_base rf_format rf_config rf_ring rf_core rf_storage rf_upgrade rf_plugins_call rf_plugins_load rf_hooks rf_io rf_http
    PkgConfig::JANSSON PkgConfig::NGHTTP2)
# The web console is compiled into the server.
file(GLOB console_files CONFIGURE_DEPENDS console/*.html console/*.css console/*.js console/*.svg)
set(console_source ${CMAKE_BINARY_DIR}/console_files.c)
add_custom_command(OUTPUT ${console_source} DEPENDS ${console_files} cmake/embed_console.cmake VERBATIM
    COMMAND ${CMAKE_COMMAND} "-DFILES=${console_files}" -DOUTPUT=${console_source} -P ${CMAKE_SOURCE_DIR}/cmake/embed_console.cmake)
target_sources(rf_server PRIVATE ${console_source})

rf_room(sim rf_base rf_format rf_config rf_ring rf_core rf_storage rf_plugins_load)

add_executable(ringfortd src/server/main.c)
target_link_libraries(ringfortd PRIVATE rf_server)
add_executable(ringfort-plugin-host src/hooks/main.c) # the process of a hook, or the helper of a policy
target_link_libraries(ringfort-plugin-host PRIVATE rf_hooks)

# Everything that tests with real processes need: all but the unit tests.
add_custom_target(programs DEPENDS ringfortd ringfort-plugin-host ringfort ringfort-sim)

# Plugins: each is one shared object, built with the public headers only.
function(rf_plugin_of name folder)
    add_library(${name} MODULE ${ARGN})
    add_dependencies(programs ${name})
    target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/include)
    target_compile_options(${name} PRIVATE -Wall -Wextra -Wshadow -Wconversion
        -Wstrict-prototypes -Wmissing-prototypes -fvisibility=hidden)
    set_target_properties(${name} PROPERTIES PREFIX ""
        LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/ringfort/${folder})
    # A node refuses plugins that others may write, which the umask may allow.
    add_custom_command(TARGET ${name} POST_BUILD VERBATIM COMMAND chmod go-w $<TARGET_FILE:${name}> $<TARGET_FILE_DIR:${name}>)
endfunction()
# The loader knows shipped plugins by the note of shipped_note.c, so that a changed copy under the same name is contained like any other plugin.
function(rf_plugin name)
    file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/plugins/${name}/*.c)
    rf_plugin_of(${name} plugins ${sources} cmake/shipped_note.c)
endfunction()
rf_plugin(compaction-leveled)
rf_plugin(compaction-stl)
rf_plugin(compaction-time-window)
rf_plugin(conflict-crdt)
rf_plugin(conflict-json-merge)
rf_plugin(conflict-lww)
rf_plugin(conflict-siblings)
rf_plugin(hook-changelog)
rf_plugin(index-json)
rf_plugin(placement-copysets)
rf_plugin(placement-rack)
rf_plugin(placement-simple)
rf_plugin(storage-lmdb)
target_link_libraries(storage-lmdb PRIVATE PkgConfig::LMDB Threads::Threads)
rf_plugin(storage-memory)
target_link_libraries(storage-memory PRIVATE Threads::Threads)

rf_room(cli rf_base rf_format rf_config rf_ring rf_storage rf_plugins_load rf_hooks rf_io rf_http
    PkgConfig::OPENSSL PkgConfig::JANSSON PkgConfig::CURL PkgConfig::EXPAT PkgConfig::ISAL PkgConfig::ZSTD Threads::Threads m)
add_executable(ringfort src/cli/main.c)
target_link_libraries(ringfort PRIVATE rf_cli)

# The simulator: the second host of the core.
add_executable(ringfort-sim src/sim/main.c)
target_link_libraries(ringfort-sim PRIVATE rf_sim)

# What authors of plugins need. The build tree is laid out like an installed one.
include(CMakePackageConfigHelpers)
set(package_dir ${CMAKE_BINARY_DIR}/lib/cmake/Ringfort)
configure_file(cmake/RingfortConfig.cmake ${package_dir}/RingfortConfig.cmake COPYONLY)
write_basic_package_version_file(${package_dir}/RingfortConfigVersion.cmake COMPATIBILITY SameMajorVersion)
configure_file(cmake/ringfort.pc.in ${CMAKE_BINARY_DIR}/lib/pkgconfig/ringfort.pc @ONLY)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/share/ringfort)
file(CREATE_LINK ${CMAKE_SOURCE_DIR}/include ${CMAKE_BINARY_DIR}/include SYMBOLIC)
file(CREATE_LINK ${CMAKE_SOURCE_DIR}/plugins/template ${CMAKE_BINARY_DIR}/share/ringfort/template SYMBOLIC)
file(CREATE_LINK ${CMAKE_SOURCE_DIR}/sdk ${CMAKE_BINARY_DIR}/share/ringfort/sdk SYMBOLIC)

install(TARGETS ringfortd ringfort ringfort-plugin-host ringfort-sim RUNTIME DESTINATION bin)
install(DIRECTORY ${CMAKE_BINARY_DIR}/lib/ringfort/plugins DESTINATION lib/ringfort FILES_MATCHING PATTERN "*.so")
install(DIRECTORY include/ringfort DESTINATION include FILES_MATCHING PATTERN "*.h")
install(DIRECTORY ${package_dir} DESTINATION lib/cmake)
install(FILES ${CMAKE_BINARY_DIR}/lib/pkgconfig/ringfort.pc DESTINATION lib/pkgconfig)
install(DIRECTORY plugins/template DESTINATION share/ringfort)
install(DIRECTORY sdk DESTINATION share/ringfort PATTERN target EXCLUDE)
# Documents refer to each other and to examples as in the sources.
install(FILES README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE DESTINATION share/doc/ringfort
    COMPONENT manual)
install(DIRECTORY docs etc examples include plugins clients packaging DESTINATION share/doc/ringfort COMPONENT manual
    PATTERN template EXCLUDE PATTERN debian EXCLUDE PATTERN __pycache__ EXCLUDE)
install(SCRIPT cmake/unlink_sources.cmake COMPONENT manual)

# Tests: each tests/unit/FOLDER/test_NAME.c is one cmocka program.
pkg_check_modules(CMOCKA IMPORTED_TARGET cmocka)
if(CMOCKA_FOUND AND CMAKE_BUILD_TYPE STREQUAL "Debug" AND NOT RF_FUZZ)
    file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/unit/test_*.c)
    enable_testing()
    add_library(select_cases OBJECT tests/unit/select_cases.c)
    target_link_libraries(select_cases PRIVATE rf_flags PkgConfig::CMOCKA)
    foreach(source ${unit_tests})
        get_filename_component(name ${source} NAME_WE)
        add_executable(${name} ${source} $<TARGET_OBJECTS:select_cases>)
        add_test(NAME ${name} COMMAND ${name} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
        set_tests_properties(${name} PROPERTIES TIMEOUT 900)
        set_target_properties(${name} PROPERTIES RF_UNIT_TEST ON)
        target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit)
        target_link_libraries(${name} PRIVATE rf_server rf_cli rf_sim PkgConfig::CMOCKA)
        target_compile_definitions(${name} PRIVATE
            RF_SHIPPED_PLUGINS="${CMAKE_BINARY_DIR}/lib/ringfort/plugins"
            RF_TEST_PLUGINS="${CMAKE_BINARY_DIR}/lib/ringfort/test-plugins")
    endforeach()
    file(GLOB test_plugins CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/plugins/*.c)
    foreach(source ${test_plugins})
        get_filename_component(name ${source} NAME_WE)
        string(REPLACE _ - name ${name})
        rf_plugin_of(${name} test-plugins ${source})
    endforeach()
    # The examples of the plugin headers, from their first comments.
    function(rf_example name header end)
        set(example ${CMAKE_BINARY_DIR}/${name}.c)
        set(header ${CMAKE_SOURCE_DIR}/include/ringfort/${header})
        add_custom_command(OUTPUT ${example} DEPENDS ${header} VERBATIM
            COMMAND sed -n -e "/#include <ringfort/,/${end}/s/^ [*] *//p" -e /${end}/q ${header} > ${example})
        rf_plugin_of(${name} test-plugins ${example})
    endfunction()
    rf_example(conflict-largest plugin.h RF_CONFLICT_PLUGIN)
    rf_example(conflict-score json.h RF_EXAMPLE.high)
    rf_example(index-large index_plugin.h RF_INDEX_PLUGIN)
    rf_example(hook-print io_plugin.h RF_HOOK_PLUGIN)
    target_link_libraries(storage-moody PRIVATE PkgConfig::LMDB Threads::Threads)
    add_executable(ringfortd-next src/server/main.c tests/cluster/compatibility/next_release.c)
    target_link_libraries(ringfortd-next PRIVATE rf_server)
    add_executable(ringfortd-featureless src/server/main.c tests/cluster/compatibility/featureless.c)
    target_link_libraries(ringfortd-featureless PRIVATE rf_server)
    add_dependencies(programs ringfortd-next ringfortd-featureless)
    # Only compiled: the programs for ./dev bench have to follow the interfaces that they use.
    add_library(bench_sources OBJECT bench/engine.c bench/engine_ringfort.c bench/guard.c bench/redis_load.c bench/start.c bench/tiers.c)
    target_link_libraries(bench_sources PRIVATE rf_cli rf_storage rf_plugins_load rf_io rf_plugins_call)
    # Only compiled, for warnings and clang-tidy: their tests link them.
    add_library(test_sources OBJECT tests/abi/large_pages.c tests/packages/check_imports.c)
    target_link_libraries(test_sources PRIVATE rf_flags)
    if(EXISTS "${CMAKE_SYSROOT}/usr/include/rocksdb/c.h")
        target_sources(bench_sources PRIVATE bench/compaction.c)
    endif()
endif()

# Fuzz targets: each tests/fuzz/fuzz_NAME.c is one libFuzzer program (preset `fuzz`, clang). In the build `dev` it only replays
# the files that it is given.
if(RF_ASAN)
    file(GLOB fuzz_targets CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/fuzz/fuzz_*.c)
    add_custom_target(fuzzers)
    add_library(replay_files OBJECT tests/fuzz/replay.c)
    target_link_libraries(replay_files PRIVATE rf_flags)
    # The parsers of `ringfort import`, without the rest of the command line.
    set(import_parsers cells.c csv.c document.c import_item.c key_set.c records.c sort_key.c typed.c ../items/plain.c)
    list(TRANSFORM import_parsers PREPEND src/cli/import/)
    add_library(import_parsers STATIC EXCLUDE_FROM_ALL ${import_parsers})
    target_link_libraries(import_parsers PUBLIC rf_config rf_http rf_plugins_call PkgConfig::JANSSON)
    foreach(source ${fuzz_targets})
        get_filename_component(name ${source} NAME_WE)
        add_executable(${name} EXCLUDE_FROM_ALL ${source})
        target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/fuzz)
        if(name MATCHES "^fuzz_(csv|cql_literal|typed_json)$")
            target_link_libraries(${name} PRIVATE import_parsers)
        else()
            target_link_libraries(${name} PRIVATE rf_server)
        endif()
        if(RF_FUZZ)
            target_link_options(${name} PRIVATE -fsanitize=fuzzer)
        else()
            target_link_libraries(${name} PRIVATE replay_files)
        endif()
        add_dependencies(fuzzers ${name})
    endforeach()
    # One file of the command line, so that the others need not be compiled once more.
    target_sources(fuzz_s3_xml PRIVATE src/cli/backup/s3/s3_xml.c)
    target_link_libraries(fuzz_s3_xml PRIVATE PkgConfig::EXPAT)
endif()

# Programs for ./dev bench. A normal build does not include them.
add_executable(bench_redis EXCLUDE_FROM_ALL bench/redis_load.c)
target_link_libraries(bench_redis PRIVATE rf_cli)
file(GLOB bench_engine_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/bench/engine*.c)
add_executable(bench_engine EXCLUDE_FROM_ALL ${bench_engine_sources})
target_link_libraries(bench_engine PRIVATE rf_storage rf_plugins_load rf_io rocksdb leveldb lmdb m)
add_executable(bench_tiers EXCLUDE_FROM_ALL bench/tiers.c)
target_link_libraries(bench_tiers PRIVATE rf_storage rf_io)
add_executable(bench_start EXCLUDE_FROM_ALL bench/start.c)
target_link_libraries(bench_start PRIVATE rf_storage rf_io)
add_executable(bench_compaction EXCLUDE_FROM_ALL bench/compaction.c)
target_link_libraries(bench_compaction PRIVATE rf_storage rf_plugins_load rf_io rocksdb m)
add_executable(bench_large EXCLUDE_FROM_ALL bench/large/load.c)
target_link_libraries(bench_large PRIVATE rf_cli rocksdb)
add_executable(bench_replay EXCLUDE_FROM_ALL bench/indexes/replay.c)
target_link_libraries(bench_replay PRIVATE rf_cli)
add_executable(bench_guard EXCLUDE_FROM_ALL bench/guard.c)
target_link_libraries(bench_guard PRIVATE rf_plugins_load)
