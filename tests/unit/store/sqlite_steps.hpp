// Measures the work of SQLite without a clock.
#pragma once

#include <dlfcn.h>
#include <sqlite3.h>

#include <catch2/catch.hpp>

namespace ringside::test {

// Counts the steps of SQLite's virtual machine in all connections that are opened during its life.
class SqliteSteps {
 public:
  SqliteSteps() {
    REQUIRE(function<decltype(sqlite3_auto_extension)>("sqlite3_auto_extension")(entry()) == SQLITE_OK);
  }
  ~SqliteSteps() {
    function<decltype(sqlite3_cancel_auto_extension)>("sqlite3_cancel_auto_extension")(entry());
  }

  template <class Action>
  int of(Action action) const {
    steps_ = 0;
    action();
    return steps_;
  }

 private:
  // The store loads the library at run time, and only the functions that it needs.
  template <class Function>
  static Function* function(const char* name) {
    static void* const library = ::dlopen("libsqlite3.so.0", RTLD_NOW);
    return reinterpret_cast<Function*>(::dlsym(library, name));
  }
  static int on_step(void*) {
    ++steps_;
    return 0;
  }
  static int on_open(sqlite3* db, char**, const sqlite3_api_routines*) {
    function<decltype(sqlite3_progress_handler)>("sqlite3_progress_handler")(db, 1, on_step, nullptr);
    return SQLITE_OK;
  }
  static auto entry() -> void (*)() { return reinterpret_cast<void (*)()>(on_open); }

  static inline thread_local int steps_ = 0;
};

}  // namespace ringside::test
