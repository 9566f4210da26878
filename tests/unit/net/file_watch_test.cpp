// A watched file: written in place, replaced by renaming or by a link, created later, removed.
#include "daemon/net/file_watch.hpp"

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "tests/support/temp_dir.hpp"
#include "tests/unit/net/tchannel_support.hpp"

namespace file_watch_test {

using namespace ringside;
namespace fs = std::filesystem;

namespace {

void write(const fs::path& path, const std::string& text) {
  std::ofstream(path) << text;
}

}  // namespace

TEST_CASE("the stamp of a file changes with each way to change it, and not with other files of its folder") {
  const test::TempDir folder;
  const std::vector<std::string> paths{folder.path("hosts")};
  const auto changes = [&](const auto& act) {
    const auto before = net::stamps_of(paths);
    act();
    return net::stamps_of(paths) != before;
  };
  CHECK_FALSE(changes([&] { write(folder.path("other"), "ab"); }));
  CHECK(changes([&] { write(paths[0], "a"); }));
  CHECK(changes([&] { write(paths[0], "ab"); }));
  CHECK(changes([&] { fs::rename(folder.path("other"), paths[0]); }));
  CHECK(changes([&] { fs::remove(paths[0]); }));
  // The kubelet keeps the file's link, and replaces the link to the folder.
  const auto publish = [&](const std::string& version) {
    fs::create_directory(folder.path(version));
    write(folder.path(version + "/hosts"), "ab");
    fs::create_directory_symlink(version, folder.path("..data_tmp"));
    fs::rename(folder.path("..data_tmp"), folder.path("..data"));
  };
  fs::create_symlink("..data/hosts", paths[0]);
  CHECK(changes([&] { publish("..1"); }));
  CHECK(changes([&] { publish("..2"); }));
}

TEST_CASE("a watch reports a change since its stamps were taken, also in a folder that did not exist") {
  boost::asio::io_context io;
  const test::TempDir folder;
  const std::vector<std::string> paths{folder.path("later/hosts"), ""};
  int changes = 0;
  net::FileWatch watch(io, [&] { ++changes; });
  const auto stamps = net::stamps_of(paths);
  fs::create_directory(folder.path("later"));
  write(paths[0], "a");
  watch.follow(stamps);
  REQUIRE(net::test::run_until(io, [&] { return changes == 1; }));
  write(paths[0], "ab");
  CHECK(net::test::run_until(io, [&] { return changes == 2; }));
}

}  // namespace file_watch_test
