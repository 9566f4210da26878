"""The state of a key is linearizable: clients read and change it at any member, and through the app, while hosts are killed, stopped and
restarted. porcupine finds out whether one order of all operations explains every answer. A member that is cut off from the others may
answer reads with a former state; changes have one order also then. Reads of a key overlap at the app, and some of them change the value.

RINGSIDE_STATE_ROUNDS faults (one of each kind); `scripts/dev nightly linearizable` has more.
"""
import histories
import peers
from faulty_cluster import SEED, FaultyCluster
from support import wait_until

REGISTERS = 3  # of a group; each fault gets new ones, because the check of a long history takes too long
CLIENTS = 24
# Each group of clients has its own registers. Otherwise all clients gather at the one key that waits in a fault, and the time of the
# check grows exponentially with the operations that overlap.
GROUPS = 3


class Linearizable(FaultyCluster):
    @classmethod
    def setUpClass(cls):
        cls.checker = peers.need("porcupine")

    def next_round(self):
        self.rounds += 1
        for group, registers in enumerate(self.registers):
            registers[:] = [f"register:{self.rounds}:{group}:{number}" for number in range(REGISTERS)]

    def go_on(self):
        until = sum(client.ended for client in self.clients) + 150
        wait_until(lambda: sum(client.ended for client in self.clients) >= until, 60, "operations end")

    def operate(self, play):
        """The operations of clients until `play` returns."""
        self.start(f"file:{self.folder}/state.db")
        self.rounds, self.registers, history = 0, [[] for _ in range(GROUPS)], []
        self.next_round()
        self.clients = [histories.Client(number, self.cluster.hosts, self.registers[number % GROUPS], history, SEED)
                        for number in range(CLIENTS)]
        self.addCleanup(self.stop)
        self.go_on()
        play()
        self.stop()
        return history

    def stop(self):
        for client in self.clients:
            client.stopping = True
        for client in self.clients:
            client.thread.join()

    def test_the_state_of_a_key_is_linearizable_while_hosts_are_killed_stopped_and_restarted(self):
        history = self.operate(self.play)
        histories.check(self.checker, history)
        self.check_reads_have_met(history)

    def test_the_state_of_a_key_is_linearizable_while_a_member_is_cut_off_from_the_others(self):
        history = self.operate(lambda: [self.cut_off(host) for host in self.cluster.hosts[:2]])
        histories.check(self.checker, history)
        self.check_reads_have_met(history)

    def check_reads_have_met(self, history):
        overlapping, changing = (sum(bool(each.get(name)) for each in history) for name in ("Beside", "ByGet"))
        print(f"{overlapping} reads began beside another GET of their key, and {changing} GETs changed the value")
        self.assertGreater(overlapping, 0)
        self.assertGreater(changing, 0)

    def test_an_answer_that_is_out_of_date_is_found_in_a_real_history(self):
        history = self.operate(self.go_on)
        reads = [each for each in history if each["Do"] == "read" and each["Got"]]
        late = max(reads, key=lambda each: each["Call"])
        first = min((each for each in reads if each["Key"] == late["Key"]), key=lambda each: each["Return"])
        self.assertEqual(histories.wrong(self.checker, history), [])
        late["Got"], right = first["Got"], late["Got"]
        self.assertNotEqual(late["Got"], right)
        self.assertEqual(histories.wrong(self.checker, history), [late["Key"]])

    def test_the_checker_knows_right_histories_from_wrong_ones(self):
        write = {"Key": "k", "Do": "write", "Value": "new", "Call": 1, "Return": 4}
        endless = {"Key": "k", "Do": "write", "Value": "new", "Call": 1}
        failed = {"Key": "k", "Do": "set-if", "Expected": "new", "Value": "x", "Done": False, "Call": 5, "Return": 6}

        def read(value, call, end):
            return {"Key": "k", "Do": "read", "Got": value, "Call": call, "Return": end}

        def swap(value, call, end):
            return {"Key": "k", "Do": "swap", "Value": "other", "Got": value, "Call": call, "Return": end}

        for history in ([write, read("", 2, 3), read("new", 5, 6)], [endless, read("", 5, 6), read("new", 7, 8)], [endless, read("", 5, 6)],
                        [write, {**failed, "Done": True}, read("x", 7, 8)], [write, swap("new", 5, 6), read("other", 7, 8)]):
            self.assertEqual(histories.wrong(self.checker, history), [], history)
        for history in ([write, read("", 5, 6)], [endless, read("new", 5, 6), read("", 7, 8)], [write, failed], [write, swap("", 5, 6)]):
            self.assertEqual(histories.wrong(self.checker, history), ["k"], history)
