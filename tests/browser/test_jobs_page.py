"""The Jobs tab at /ui, in Chromium.

With RINGSIDE_SCREENSHOTS=FOLDER one test also writes its picture in the guide: config/guide/images.
"""
import contextlib
import sqlite3
import threading
from urllib.parse import quote

import pytest

from page_case import PHONE, PageCase, needs_screenshots  # first: it extends sys.path
from test_page import MARKUP, WAIT_SECONDS, Keys, Page

from stores import slice_of
from support import wait_until


class JobsTab(PageCase):
    def send(self, key, path, **headers):
        sent = self.host.get(f"/v1/send/{quote(key, safe='')}{path}", method="POST", timeout=WAIT_SECONDS,
                             headers={f"Ringside-{name.title()}": value for name, value in headers.items()})
        self.assertEqual(sent.status, 202, sent.body)

    def pause(self, target):
        self.assertEqual(self.host.get(f"/v1/pauses{target}", method="PUT", timeout=WAIT_SECONDS).status, 204)

    def limit(self, queues):
        """Returns the flags for the option `queues`."""
        file = self.folder / "queues.yaml"
        file.write_text(f"queues: {queues}\n")
        return "-c", file

    def test_the_banner_leads_to_the_cause_and_to_its_jobs_by_keyboard_on_a_phone(self):
        self.begin()
        queue, reason = "<i>a+b&c=%41#" + "q" * 60, MARKUP + "r" * 90
        self.body = reason.encode()
        for key in ("<i>ann", "bob"):
            self.send(key, "/<i>charge", queue=queue)
        self.wait_for_messages("dead", "dead")
        self.status, self.body = 500, b"smtp refused"
        self.send("eve", "/mail")
        self.wait_for_messages("dead", "dead", "failing")
        page = Page(self, self.host, width=PHONE)
        page.shows("#notices", "the Jobs tab")
        self.tab_to(page, "#notices [href='#jobs']")
        page.press(Keys.ENTER)
        page.shows("#causes", reason)
        largest, other = page.texts("#causes tbody tr")
        self.assertRegex(largest, rf"(?s)status 402\s+{reason}\s+/<i>charge to .*\s0\s+2\s+Show jobs")
        self.assertRegex(other, r"(?s)^mail\s+status 500\s+smtp refused\s+/mail to eve\s+1\s+0")
        page.shows("#queues", queue)
        self.assert_only_text_and_no_overflow(page)

        self.tab_to(page, "#causes td:last-child a")
        page.press(Keys.ENTER)
        self.wait_for(page, "#jobs .response", [reason, reason])
        self.assertEqual(page.text("#job-filter"), f"All jobs with the queue {queue} and the cause status 402")
        self.assert_only_text_and_no_overflow(page)
        self.status = 200
        self.tab_to(page, "[aria-label='Retry job /<i>charge to <i>ann']")
        page.press(Keys.ENTER)
        self.wait_for(page, "#jobs td:first-child", ["bob"])
        self.tab_to(page, "[aria-label='Cancel job /<i>charge to bob']")
        page.press(Keys.ENTER, Keys.TAB, Keys.ENTER)
        page.shows("#jobs", "No job matches")
        self.assertEqual([item["key"] for item in self.host.get("/v1/state").json()["keys"] if item["bytes"] and item["key"] != "eve"], ["<i>ann"])
        page.browser.back()
        page.shows("#causes .dim", "grouped by cause")
        page.shows("#queues", "mail")
        self.assertNotIn(reason, page.text("#causes"))
        self.assertEqual(page.browser.get_log("browser"), [])

    def test_a_stuck_queue_shows_its_limit_and_the_job_that_holds_it_up(self):
        over = threading.Event()
        self.addCleanup(over.set)
        self.host = self.start_alone(lambda *_: over.wait() and ({}, b""), "--forward-timeout", "10m", *self.limit("[{match: export, concurrency: 1, rate: 100/1m}]"))
        self.send("stuck", "/export")
        self.wait_for_messages("running")
        for key in ("a", "b"):
            self.send(key, "/export")
        page = Page(self, self.host, fragment="#jobs")
        wait_until(lambda: self.host.get("/v1/queues").json()["queues"][0]["oldest_due_seconds"] >= 5, WAIT_SECONDS, "the queue is late")
        page.enter("#refresh-jobs")
        page.shows("#queues", "behind")
        self.assertRegex(page.text("#queues tbody tr"), r"(?s)\s3\s+\d+ s\s.*1 at a time, 100/1m")
        self.assertEqual([page.requests(path) for path in ("/v1/queues", "/v1/failures")], [2, 2], "they are not polled like the rest")
        page.enter("#queues small a")
        self.wait_for(page, "#jobs td:first-child", ["stuck"])
        self.tab_to(page, "#job-state")
        page.press("w")
        self.wait_for(page, "#jobs td:first-child", ["a", "b"])

        page.enter("#jobs td:first-child a")
        page.shows("#outbox", "See what is running in its queue")
        page.enter("#outbox small a")
        self.wait_for(page, "#jobs td:first-child", ["stuck"])

    def test_queues_and_paths_are_paused_and_resumed(self):
        self.begin()
        queue = "<i>a+b&c"
        for target in ("/%3Ci%3E/*", "/<i>", "?queue=tenant:*"):
            self.pause(target)
        self.send("k", "/later", queue=queue, delay="1h")
        self.send("k", "/later", queue="tenant:ann", delay="1h")
        page = Page(self, self.host, width=PHONE, fragment="#jobs")
        self.wait_for(page, "#queues .pill", ["active", "paused"])
        self.assertEqual(page.texts("#queues td button"), ["Pause"], "only its pattern resumes the other queue")
        self.assert_only_text_and_no_overflow(page)
        page.enter(f"[aria-label='Pause queue {queue}']")
        page.enter("#confirm")
        self.wait_for(page, "#queues td button", ["Resume"])
        self.assertCountEqual(self.host.get("/v1/pauses").json()["queues"], [queue, "tenant:*"])
        page.enter("#queues td button")
        self.wait_for(page, "#pauses a", ["/%3Ci%3E/*", "/<i>", "tenant:*"])
        page.enter("[aria-label='Resume path /<i>']")
        page.shows("#pauses .outcome", "Use ringside messages --resume")
        for pause in ("path /%3Ci%3E/*", "queue tenant:*"):
            page.enter(f"[aria-label='Resume {pause}']")
        self.wait_for(page, "#queues .pill", ["active", "active"])
        self.wait_for(page, "#pauses a", ["/<i>"])
        self.assertEqual(self.host.get("/v1/pauses").json(), {"paths": ["/<i>"], "queues": []})

    def test_schedules_show_their_next_run_and_run_now(self):
        self.begin()
        self.status = 200
        self.send("<i>report", "/<i>daily", cron="0 2 1 1 * Europe/Berlin", name=MARKUP + "n" * 60)
        self.send("sync", "/sync", every="10h", delay="10h")
        self.send("once", "/later", delay="1h")
        page = Page(self, self.host, width=PHONE, fragment="#jobs")
        page.shows("#schedules", "sync")
        cron, interval = page.texts("#schedules tbody tr")
        self.assertRegex(cron, rf"(?s)^<i>report.*/<i>daily\s+{MARKUP}.*0 2 1 1 \* Europe/Berlin.*\sin \d")
        self.assertRegex(interval, r"(?s)every 10h.*in 9 h 59 min")
        self.assert_only_text_and_no_overflow(page)
        page.enter("[aria-label='Run now job /sync to sync']")
        wait_until(lambda: self.received, WAIT_SECONDS, "the schedule has run")
        page.enter("#schedules [href^='#key=sync']")
        page.shows("#turns", "POST /sync")
        page.shows("#outbox", "in 9 h 59 min")

    @pytest.mark.nightly
    def test_100000_dead_letters_hide_neither_a_rare_cause_nor_a_schedule(self):
        self.begin()
        self.body = b"card declined"
        self.send("a", "/charge")
        self.wait_for_messages("dead")
        self.status, self.body = 410, b"address is gone"
        for key in ("b", "zoe"):
            self.send(key, "/mail")
        self.send("zoe", "/sync", every="10h", delay="10h")
        self.wait_for_messages("dead", "dead", "dead", "waiting")
        columns = "name, request, due, every, failures, failing_since, cause, queue, number"
        with contextlib.closing(sqlite3.connect(self.folder / "state.db", timeout=WAIT_SECONDS)) as store, store:
            store.create_function("slice_of", 1, slice_of)
            store.execute(f"""WITH RECURSIVE numbers (n) AS (SELECT 100001 UNION ALL SELECT n + 1 FROM numbers WHERE n < 199999)
                              INSERT INTO ringside_messages (key, slice, receiver, id, {columns})
                              SELECT 'order:' || n, slice_of('order:' || n), 'bank', printf('%032x', n), {columns}
                              FROM numbers, (SELECT * FROM ringside_messages WHERE key = 'a')""")
        page = Page(self, self.host, fragment="#jobs")
        for part, text in (("#causes", "100,000"), ("#causes", "card declined"), ("#queues", "100,000"), ("#schedules", "every 10h")):
            page.shows(part, text)
        page.enter("#causes tr:nth-child(2) td:last-child a")
        self.wait_for(page, "#jobs td:first-child", ["b", "zoe"])
        page.browser.back()
        page.shows("#causes", "100,000")
        page.enter("#causes td:last-child a")
        self.wait_for(page, "#jobs td:first-child", ["a", *(f"order:{n}" for n in range(100_001, 100_010))])
        self.status = 200
        page.enter("#jobs [aria-label^=Retry]")
        self.wait_for(page, "#jobs td:first-child", [f"order:{n}" for n in range(100_001, 100_011)])
        page.enter("#jobs .pages :last-child")
        self.wait_for(page, "#jobs td:first-child", [f"order:{n}" for n in range(100_011, 100_021)])
        slowest = page.run("return performance.getEntriesByType('resource').map(each => [each.duration, each.name]).sort((a, b) => b[0] - a[0])[0]")
        print(f"\nthe slowest call took {slowest[0]:.0f} ms: {slowest[1]}")

    @needs_screenshots
    def test_the_pictures_of_the_guide(self):
        self.begin(*self.limit("[{match: charge, concurrency: 10}, {match: email, rate: 100/1m}]"), names=["app1", "app2", "app3"])
        self.body = b'{"error": "card declined: insufficient funds"}'
        for number in range(1040, 1043):
            self.turn(f"order:{number}", "placed", {"send": f"account:{number % 7}", "path": "/charge"})
        self.wait_for_messages(*["dead"] * 3)
        self.status, self.body = 500, b"connect ECONNREFUSED smtp.internal:587"
        for number in range(12):
            self.send(f"user:{number}", "/email/receipt")
        self.wait_for_messages(*["dead"] * 3, *["failing"] * 12)
        self.send("report:sales", "/report", cron="0 2 * * * Europe/Berlin", name="nightly")
        self.send("feed:prices", "/sync", every="15m", delay="15m")
        page = Page(self, self.host, width=1200, fragment="#jobs")
        page.shows("#schedules", "nightly")
        self.save_picture(page, "page-jobs.png", "#schedules")
