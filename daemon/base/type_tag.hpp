// Identifies a C++ type at run time, so that the core can keep a feature's data without knowing its type.
// Comparing two tags is one instruction, whereas comparing std::type_info may compare strings.
#pragma once

namespace ringside {

using TypeTag = const void*;

template <class T>
inline char type_tag_target = 0;  // not const, or the linker could merge the targets of different types

template <class T>
inline constexpr TypeTag type_tag = &type_tag_target<T>;

}  // namespace ringside
