// Loads SQLite and libpq at run time, when a store first needs them. So a member without a store doesn't pay
// for their memory (256 KB for SQLite), and libpq only has to be installed if PostgreSQL is used. Private to
// store/.
#pragma once

#include <libpq-fe.h>
#include <sqlite3.h>

namespace ringside::store {

// The library functions that ringside calls.
// clang-format off
#define RINGSIDE_SQLITE_FUNCTIONS(F) \
  F(sqlite3_bind_blob) F(sqlite3_bind_int64) F(sqlite3_bind_text) F(sqlite3_busy_timeout) F(sqlite3_config) \
  F(sqlite3_changes) F(sqlite3_close_v2) F(sqlite3_column_blob) F(sqlite3_column_bytes) F(sqlite3_db_config) \
  F(sqlite3_column_int64) F(sqlite3_last_insert_rowid) F(sqlite3_set_last_insert_rowid) \
  F(sqlite3_column_type) F(sqlite3_errcode) F(sqlite3_errmsg) F(sqlite3_exec) F(sqlite3_file_control) \
  F(sqlite3_extended_errcode) F(sqlite3_finalize) F(sqlite3_open_v2) F(sqlite3_prepare_v3) F(sqlite3_reset) F(sqlite3_step)

#define RINGSIDE_LIBPQ_FUNCTIONS(F) \
  F(PQbackendPID) F(PQconnectionUsedPassword) F(PQenterPipelineMode) F(PQpipelineSync) F(PQport) F(PQtransactionStatus) \
  F(PQclear) F(PQconnectdbParams) F(PQconninfoFree) F(PQconninfoParse) F(PQconsumeInput) F(PQdb) \
  F(PQerrorMessage) F(PQfinish) F(PQflush) F(PQfreemem) F(PQgetResult) F(PQgetisnull) F(PQgetlength) \
  F(PQgetvalue) F(PQhost) F(PQisBusy) F(PQntuples) F(PQparameterStatus) F(PQresultErrorField) \
  F(PQresultStatus) F(PQsendPrepare) F(PQsendQueryParams) F(PQsendQueryPrepared) \
  F(PQnfields) F(PQnotifies) F(PQsetNoticeProcessor) F(PQsetSingleRowMode) F(PQsetnonblocking) F(PQsocket) F(PQstatus) \
  F(PQgssEncInUse) F(PQsslInUse)
// clang-format on

#define RINGSIDE_POINTER(name) decltype(&::name) name;
struct Sqlite {
  RINGSIDE_SQLITE_FUNCTIONS(RINGSIDE_POINTER)
};
struct Libpq {
  RINGSIDE_LIBPQ_FUNCTIONS(RINGSIDE_POINTER)
};
#undef RINGSIDE_POINTER

// Both load their library on first use. They return null if it is not installed.
[[nodiscard]] const Sqlite* sqlite();
[[nodiscard]] const Libpq* libpq();

}  // namespace ringside::store
