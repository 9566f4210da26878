ringside_library(ringside_calendar LINK ringside_base ${CCTZ_LIBRARY})
