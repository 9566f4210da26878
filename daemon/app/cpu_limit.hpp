#pragma once

#include <filesystem>

namespace ringside::app {

// Number of processors that this process can keep busy: those it may run on, capped by the CPU limit of its
// control group (`docker run --cpus`, CPUQuota= of systemd), rounded up. At least 1. `root`: where /proc and
// /sys are.
[[nodiscard]] unsigned usable_cpus(const std::filesystem::path& root = "/");

}  // namespace ringside::app
