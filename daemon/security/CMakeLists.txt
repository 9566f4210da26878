ringside_library(ringside_security LINK ringside_base OpenSSL::SSL OpenSSL::Crypto)
