"""SQLite, PostgreSQL, Citus and backups."""
