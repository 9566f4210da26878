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

  // Boost accepts an error only if T cannot be *constructed* from it. In C++20 that excludes every aggregate
  // whose first member fits (Address from a string). Here a value that converts only to E is an error.
  template <class A>
    requires(std::is_convertible_v<A, E> && !std::is_convertible_v<A, T>)
  Result(A&& error) : Base(Base::in_place_error, std::forward<A>(error)) {}
};

}  // namespace ringside
