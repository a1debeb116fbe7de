# For plugins outside of Ringfort's sources:
#     find_package(Ringfort REQUIRED)
#     ringfort_plugin(my-merge my_merge.c)      # builds my-merge.so in the build directory
# Plugins always have debug information. They are optimized unless CMAKE_BUILD_TYPE is Debug.
get_filename_component(RINGFORT_PREFIX "${CMAKE_CURRENT_LIST_DIR}/../../.." ABSOLUTE)

function(ringfort_plugin name)
    add_library(${name} MODULE ${ARGN})
    target_include_directories(${name} PRIVATE "${RINGFORT_PREFIX}/include")
    target_compile_options(${name} PRIVATE -g "$<IF:$<CONFIG:Debug>,-O0,-O2>" -Wall -Wextra -fvisibility=hidden)
    set_target_properties(${name} PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY "${CMAKE_BINARY_DIR}")
endfunction()

# A policy plugin in C++. It may need no libstdc++ when it is loaded, so the parts that it uses are linked
# into it, with a runtime that takes memory from the call's arena.
function(ringfort_cxx_policy name)
    set(sdk "${RINGFORT_PREFIX}/share/ringfort/sdk/cxx")
    ringfort_plugin(${name} ${ARGN} "${sdk}/policy_runtime.cpp")
    target_compile_features(${name} PRIVATE cxx_std_17)
    target_compile_options(${name} PRIVATE "$<$<COMPILE_LANGUAGE:CXX>:-fno-exceptions;-fno-rtti;-fno-threadsafe-statics>")
    target_link_options(${name} PRIVATE -static-libstdc++ -static-libgcc LINKER:--gc-sections,--as-needed
        "LINKER:--version-script=${sdk}/policy.map")
endfunction()
