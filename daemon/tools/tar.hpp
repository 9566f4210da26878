// A tar archive of a few texts, in the format POSIX ustar. Pure.
#pragma once

#include <span>
#include <string>

namespace ringside::tools {

struct TarFile {
  std::string name;  // at most 100 bytes, including folders
  std::string text;
};
// The files have mode 0600.
[[nodiscard]] std::string tar(std::span<const TarFile>);

}  // namespace ringside::tools
