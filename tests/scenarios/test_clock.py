"""Wall clocks that step, by libfaketime; the steady clock continues, as when an operator sets the time. Row A14 of
faults.md."""
import os
import time

from scenario import NOBODY, USUAL, ScenarioTest, Timeline
from faketime import needs_faketime, preload_faketime
from processes import wait_until

QUIET = 8  # seconds: longer than a suspicion


@needs_faketime
class Clocks(ScenarioTest):
    def setUp(self):
        super().setUp()
        preload = preload_faketime(self.folder)
        for name in "abcde":
            environment = {**preload, "FAKETIME_TIMESTAMP_FILE": str(self.folder / f"clock-{name}"), "FAKETIME_CACHE_DURATION": "1"}
            self.set(name, "+0")
            self.cluster.add(name, app_address=NOBODY, flags=USUAL, environment=environment)
        self.timeline = Timeline(self.cluster.hosts)
        self.cluster.start()
        self.cluster.wait_agreed()

    def set(self, name, offset):
        """Sets the offset of one host's clock from the true time: +1h, -10y."""
        new = self.folder / "clock.new"
        new.write_text(offset)
        os.replace(new, self.folder / f"clock-{name}")

    def test_clocks_that_step_by_an_hour_or_ten_years_remove_nobody(self):
        for name, offset in zip("abc", ("+1h", "-1h", "-10y")):
            self.set(name, offset)
        self.let(QUIET)
        self.assertGreater(self.year_of("a"), 2000)
        self.assertLess(self.year_of("c"), self.year_of("a") - 8, "libfaketime has not set the clock")
        self.assertEqual(self.timeline.removals(), [])
        self.cluster.wait_agreed(5)

    def test_a_member_that_restarts_with_its_clock_an_hour_back_is_alive_everywhere(self):
        host = self.cluster.hosts[1]
        host.kill()
        self.set(host.name, "-1h")
        host.start_daemon()
        self.cluster.wait_ready(host)
        self.cluster.wait_agreed(10)
        returned = time.time()  # its death is noticed at once
        self.let(QUIET)
        self.assertEqual(self.timeline.removals(returned, names=[host.name]), [])
        self.cluster.wait_agreed(5)

    def test_members_whose_clocks_are_ten_years_apart_agree_on_a_death_and_a_return(self):
        year, host = self.year_of("a"), self.cluster.hosts[1]
        self.set("a", "-10y")
        wait_until(lambda: self.year_of("a") < year, 5, "the clock has stepped back")
        host.kill()
        self.cluster.wait_agreed(hosts=[other for other in self.cluster.hosts if other is not host])
        self.set(host.name, "+10y")
        host.start_daemon()
        self.cluster.wait_ready(host)
        self.cluster.wait_agreed()

    def year_of(self, name):
        """The year in the Date of a reply."""
        host = next(host for host in self.cluster.hosts if host.name == name)
        return int(host.get("/v1/self")["Date"].split()[3])
