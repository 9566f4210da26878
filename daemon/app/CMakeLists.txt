ringside_library(ringside_app LINK ringside_run ringside_control ringside_worker ringside_config ringside_security)
if(RINGSIDE_DAPR)
  target_link_libraries(ringside_app PUBLIC ringside_dapr_service)
endif()
