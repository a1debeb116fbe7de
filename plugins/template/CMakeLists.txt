cmake_minimum_required(VERSION 3.25...4.4)
project(my-plugin C)
find_package(Ringfort REQUIRED HINTS "@prefix@")
ringfort_plugin(my-plugin my_plugin.c)
@storage@find_package(SQLite3 REQUIRED) # on Debian: libsqlite3-dev
@storage@target_link_libraries(my-plugin PRIVATE SQLite::SQLite3)
