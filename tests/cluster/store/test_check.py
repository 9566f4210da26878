"""`ringside state check` says before the first start whether a store is fit, and why not."""
import unittest

import pytest

from keyed import WAIT_SECONDS
from store_case import FileTest, ServerTest, needs_pgbouncer
from support import free_port, run
from postgres import PgBouncer, Postgres
from keys.test_state import count

pytestmark = pytest.mark.keyed


class Checks:
    def check(self, *arguments):
        """Returns the texts of the findings, by their level."""
        code, output, errors = run("state", "check", *arguments, timeout=WAIT_SECONDS)
        self.assertRegex(output, r"\A((ok|warning|error) +\S.*\n)+\Z", errors)
        found = {level: "\n".join(line for line in output.splitlines() if line.startswith(level)) for level in ("ok", "warning", "error")}
        self.assertEqual(code, 1 if found["error"] else 0, output + errors)
        return found

    def create_tables(self):
        self.assertEqual(self.check("--write", self.store)["error"], "")

    def test_write_creates_tables_that_a_member_uses(self):
        self.create_tables()
        made = self.select("SELECT id FROM ringside_store")
        host = self.start_alone()
        self.assertEqual(count(host, "k"), 1)
        self.wait_logged(host, "store_works", made)
        self.assertEqual(self.check(self.store)["error"], "")

    def test_the_store_can_come_from_a_configuration_file(self):
        file = self.folder / "ringside.yaml"
        file.write_text(f"state:\n  store: '{self.store}'\n", encoding="utf-8")
        self.assertEqual(self.check("-c", file, "--write")["error"], "")
        before = self.select("SELECT * FROM ringside_store")
        self.assertEqual(run("state", "renew", "--config", file)[0], 0)
        self.assertNotEqual(self.select("SELECT * FROM ringside_store"), before)

    def test_a_missing_table_is_an_error_and_is_not_created(self):
        self.create_tables()
        self.execute("DROP TABLE ringside_answers")
        for flags in [], ["--write"]:
            self.assertIn("ringside_answers", self.check(*flags, self.store)["error"])
        self.assertNotIn("ringside_answers", self.tables())

    def test_a_missing_index_is_a_warning_that_names_its_statement(self):
        self.create_tables()
        self.execute("DROP INDEX ringside_answers_expires")
        self.assertRegex(self.check(self.store)["warning"], "lacks an index.*CREATE INDEX.*ringside_answers_expires")

    def test_a_newer_format_is_an_error(self):
        self.create_tables()
        self.execute("UPDATE ringside_store SET format = 99")
        self.assertIn("format 99", self.check(self.store)["error"])


class Urls(unittest.TestCase):
    def test_a_password_is_refused_and_never_printed(self):
        for url, advice in (("postgresql+psycopg2://shop:hunter2@127.0.0.1/shop", "remove the suffix"),
                            ("mysql://shop:hunter2@127.0.0.1/shop", "is not a store"),
                            ("host=127.0.0.1 password=hunter2", "is not a store"),
                            ("postgres://shop:hunter2/x@127.0.0.1/shop", "state.password_file"),
                            ("postgres://shop:hunter2?x@127.0.0.1/shop", "state.password_file"),
                            ("postgres://shop@127.0.0.1/shop?pass%77ord=hunter2", "state.password_file")):
            for command in ("state", "check"), ("validate", "--state-store"):
                with self.subTest(url=url, command=command):
                    code, output, errors = run(*command, url)
                    self.assertNotEqual(code, 0)
                    self.assertIn(advice, output + errors)
                    self.assertNotIn("hunter2", output + errors)

    def test_a_url_in_place_of_the_subcommand_is_not_printed(self):
        _, output, errors = run("state", "postgres://shop:hunter2@127.0.0.1/shop")
        self.assertIn("state check STORE", errors)
        self.assertNotIn("hunter2", output + errors)


class File(Checks, FileTest):
    def test_a_configuration_is_read_as_a_member_reads_it(self):
        file = self.folder / "ringside.yaml"
        file.write_text("cluster: shop\nstate:\n  store: file\n", encoding="utf-8")
        for variables, path in (({"XDG_STATE_HOME": str(self.folder)}, self.folder / "ringside/shop/state.db"),
                                ({"RINGSIDE_STATE_STORE": self.store}, self.file)):
            code, output, errors = run("state", "check", "-c", file, "--write", env=variables)
            self.assertEqual(code, 0, output + errors)
            self.assertTrue(path.exists())

    def test_a_configuration_that_does_not_settle_the_store_is_refused(self):
        file = self.folder / "ringside.yaml"
        for text, words, advice in (("cluster: shop", ["check"], "doesn't set state.store"),
                                    ("state: {stor: file}", ["check"], "stor"),
                                    ("state: {store: file}", ["check", self.store], "not both"),
                                    ("state: {store: file}", ["check"], "doesn't set cluster"),
                                    ("state: {store: file}", ["ls"], "is for check or renew")):
            file.write_text(text, encoding="utf-8")
            code, _, errors = run("state", *words, "-c", file)
            self.assertEqual(code, 2, errors)
            self.assertIn(advice, errors)

    def test_a_new_file_is_fit_and_is_not_created(self):
        self.assertEqual(self.check(self.store)["error"], "")
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_a_file_that_is_no_database_or_cannot_be_made_is_an_error(self):
        self.file.write_text("no database" * 1000, encoding="ascii")
        self.assertIn("not a database", self.check(self.store)["error"])
        self.assertIn(str(self.file), self.check(f"{self.store}/state.db")["error"])


class Server(Checks, ServerTest):
    def test_the_password_file_of_a_configuration_is_used_unless_a_flag_overrides_it(self):
        file, right, wrong = (self.folder / name for name in ("ringside.yaml", "right", "wrong"))
        for path, password in (right, self.server.password), (wrong, "not the password"):
            path.touch(mode=0o600)
            path.write_text(password, encoding="utf-8")
        file.write_text(f"state:\n  store: '{self.store}'\n  password_file: {wrong}\n", encoding="utf-8")
        self.assertIn("password", self.check("-c", file)["error"])
        self.assertEqual(self.check("-c", file, "--password-file", right)["error"], "")

    def test_an_empty_database_is_fit_and_stays_empty_and_a_risky_setting_is_a_warning(self):
        found = self.check(self.store)
        self.assertEqual((found["error"], self.tables()), ("", []))
        self.assertIn("fsync", found["warning"])

    def test_a_server_that_cannot_be_used_is_an_error(self):
        self.assertIn("refused", self.check(self.server.store(free_port()))["error"])
        store = self.role(self.server, "member")
        self.execute("ALTER ROLE member PASSWORD 'another'")
        self.assertIn("password", self.check(store)["error"])

    def test_a_role_that_may_not_create_the_tables_is_an_error(self):
        store = self.role(self.server, "member")
        self.execute("REVOKE ringside FROM member; GRANT USAGE ON SCHEMA public TO member")
        self.assertRegex(self.check(store)["error"], "(?i)create")

    def with_parameter(self, parameter):
        return self.store + ("&" if "?" in self.store else "?") + parameter

    def test_a_missing_schema_is_named_and_is_fit_once_created(self):
        store = self.with_parameter("options=-csearch_path%3Djobs")
        self.assertRegex(self.check(store)["error"], r"search_path \(jobs\).*CREATE SCHEMA")
        self.execute("CREATE SCHEMA jobs")
        self.addCleanup(self.execute, "DROP SCHEMA jobs CASCADE")
        self.assertEqual(self.check("--write", store)["error"], "")
        self.execute("SELECT jobs.ringside_send('customer:ann', '/ship', '{}')")

    def test_an_unescaped_equals_sign_is_named(self):
        self.assertRegex(self.check(self.with_parameter("options=-csearch_path=jobs"))["error"], "'='.*%3D")

    def test_a_role_without_privileges_is_told_each_table(self):
        self.create_tables()
        store = self.role(self.server, "member")
        self.execute("REVOKE ringside FROM member; GRANT USAGE ON SCHEMA public TO member; GRANT SELECT ON ALL TABLES IN SCHEMA public TO member")
        error = self.check(store)["error"]
        for table in self.tables():
            self.assertIn(f"INSERT on {table}", error)

    def limited_role(self):
        """Creates the tables, and returns the store of a role that may use them but does not own them."""
        self.create_tables()
        store = self.role(self.server, "member")
        self.execute("""REVOKE ringside FROM member; GRANT USAGE ON SCHEMA public TO member;
                        GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO member""")
        self.assertEqual(self.check(store)["error"], "")
        return store

    def test_row_level_security_is_an_error_unless_it_shows_this_role_every_row(self):
        store = self.limited_role()
        self.execute("ALTER TABLE ringside_state ENABLE ROW LEVEL SECURITY")
        self.assertEqual(self.check(self.store)["error"], "")  # the owner is exempt
        for policies, is_fit in (([], False), (["FOR SELECT USING (true)"], False), (["TO ringside USING (true)"], False),
                                 (["USING (key <> 'secret')"], False), (["USING (true)", "AS RESTRICTIVE USING (slice > 7)"], False),
                                 (["USING (true) WITH CHECK (false)"], False), (["TO member USING (true)"], True), (["USING (true)"], True)):
            with self.subTest(policies):
                self.execute("DROP POLICY IF EXISTS p0 ON ringside_state; DROP POLICY IF EXISTS p1 ON ringside_state;"
                             + "".join(f"CREATE POLICY p{n} ON ringside_state {each};" for n, each in enumerate(policies)))
                self.assertRegex(self.check(store)["error"], "^$" if is_fit else "row-level security.* ringside_state;")
        self.execute("DROP POLICY p0 ON ringside_state; ALTER ROLE member BYPASSRLS")
        self.assertEqual(self.check(store)["error"], "")

    def test_a_member_does_not_start_if_row_level_security_hides_the_keys(self):
        host = self.add("a", self.limited_role())
        self.execute("ALTER TABLE ringside_state ENABLE ROW LEVEL SECURITY")
        self.launch(host)
        self.assertNotEqual(host.daemon.wait(WAIT_SECONDS), 0)
        self.assertIn("row-level security", host.daemon.log())

    def test_settings_that_only_a_member_would_run_into_are_errors(self):
        store = self.limited_role() + "&target_session_attrs=any"
        for change, undo, words in (
                ("ALTER ROLE member CONNECTION LIMIT 2", "ALTER ROLE member CONNECTION LIMIT -1", "LIMIT of this user is 2"),
                ("ALTER ROLE member SET default_transaction_read_only = on", "ALTER ROLE member RESET ALL", "read-only"),
                ("ALTER TABLE ringside_state SET UNLOGGED", "ALTER TABLE ringside_state SET LOGGED", "ringside_state is unlogged")):
            with self.subTest(change):
                self.execute(change)
                error = self.check(store)["error"]
                self.execute(undo)
                self.assertIn(words, error)

    def test_tables_in_a_later_schema_of_the_search_path_are_an_error(self):
        self.create_tables()
        self.execute("CREATE SCHEMA b")
        self.assertIn("search_path", self.check(f"{self.store}&options=-csearch_path%3Db,public")["error"])

    def test_a_standby_is_an_error_and_an_asynchronous_one_is_a_warning_for_its_primary(self):
        standby = self.enterContext(Postgres(fsync=False, standby_of=self.server))
        self.wait(lambda: self.select("SELECT sync_state FROM pg_stat_replication") == "async", "the standby follows")
        self.assertRegex(self.check(standby.store())["error"], "standby|read-only")
        self.assertIn("asynchronous", self.check(self.store)["warning"])

    def test_a_long_transaction_is_a_warning(self):
        self.create_tables()
        with self.server.transaction("CREATE TABLE forgotten ()"):
            self.server.sql("DO $$ BEGIN FOR i IN 1..1100 LOOP PERFORM txid_current(); COMMIT; END LOOP; END $$")
            self.assertRegex(self.check(self.store)["warning"], r"process \d+ has a long transaction")
        self.wait(lambda: "long transaction" not in self.check(self.store)["warning"], "the warning ends")

    @needs_pgbouncer
    def test_a_server_behind_pgbouncer_is_fit(self):
        pool = self.enterContext(PgBouncer(self.server))
        self.assertEqual(self.check("--write", self.server.store(pool.port))["error"], "")
        self.assertIn("ringside_state", self.tables())
