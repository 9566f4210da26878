ringside_library(ringside_security SMALL LINK ringside_base OpenSSL::SSL OpenSSL::Crypto)
