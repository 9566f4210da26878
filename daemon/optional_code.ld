/* Puts the functions of each optional feature together, by their mangled names. Linux maps 64 KiB around a page that is used, so code
   that never runs takes memory if it lies between code that does. A pattern that no longer matches costs only that memory. */
SECTIONS {
  .text.optional : {
    *(.text._Z*8ringside3sim* .text._Z*8ringside5tools*)
    *(.text._Z*8ringside4dapr*)
    *(.text._Z*8ringside5store*)
    *(.text._Z*StreamReader* .text._Z*PageFetch* .text._Z*PageCall* .text._Z*StreamCall* .text._Z*StreamStage*)
    *(.text._Z*StateCall* .text._Z*MessageCall* .text._Z*StateApiStage* .text._Z*RowEdit*)
    *(.text._Z*GateStage* .text._Z*CommitStage* .text._Z*StateStage* .text._Z*ReplayStage*)
    *(.text._Z*8ringside4keys3Key* .text._Z*8ringside4keys*Stream* .text._Z*8ringside4keys*Message* .text._Z*ServerThreads*)
    *(.text._Z*RelayCall* .text._Z*ScatterCall* .text._Z*LearnStage* .text._Z*RoomStage* .text._Z*TraceStage*)
    *(.text._Z*5boost*re_detail*)
    *(.text._Z*8ringside4keys*)
    *(.text._Z*8ringside3cli* .text._Z*8ringside3run*)
  }
} INSERT AFTER .text;
