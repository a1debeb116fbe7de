# Runs after the manual is installed. The package lacks the code, so a link into it becomes the name of the file.
set(folders "src|tests|tools|bench|console|cmake|sdk")
file(GLOB_RECURSE pages "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}/share/doc/ringfort/*.md")
foreach(page IN LISTS pages)
    file(READ "${page}" text)
    string(REGEX REPLACE "\\[([^][]*)\\]\\((\\.\\./)*((${folders})(/[^)#]*)?)(#[^)]*)?\\)"
        "\\1 (`\\3` in the sources)" unlinked "${text}")
    if(NOT unlinked STREQUAL text)
        file(WRITE "${page}" "${unlinked}")
    endif()
endforeach()
