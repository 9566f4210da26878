// Result<T>: a value or an error_code. It adds [[nodiscard]], which Boost 1.81's system::result lacks.
#pragma once

#include <boost/system/result.hpp>
#include <type_traits>
#include <utility>

#include "daemon/base/error.hpp"

namespace ringside {

template <class T, class E = boost::system::error_code>
class [[nodiscard]] Result : public boost::system::result<T, E> {
 public:
  using Base = boost::system::result<T, E>;
  using Base::Base;

  // Treats an argument that converts to E, but not to T, as an error. Boost does so only if T cannot be
  // *constructed* from the argument. In C++20 an aggregate can be constructed from its first member, so Boost
  // would not take a string as the error of Result<Address, std::string>.
  template <class A>
    requires(std::is_convertible_v<A, E> && !std::is_convertible_v<A, T>)
  Result(A&& error) : Base(Base::in_place_error, std::forward<A>(error)) {}
};

}  // namespace ringside
