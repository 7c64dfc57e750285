"""Interleaves open transactions of a fleet's group. All are rolled back, so the simulation goes on unchanged."""


class Transactions:
    def __init__(self, fleet):
        self.fleet, self.observer, self.random = fleet, fleet.database, fleet.random
        self.first, self.second = (fleet.database.connect(fleet.name) for _ in range(2))
        self.admin = fleet.database.connect()

    def waits(self, connection, query):
        connection.send(query)
        return connection.is_blocked(self.observer)

    def token(self, device):
        return f"SELECT federated_device_token('{device}', '{self.fleet.name}', 100)"

    def device(self):
        return self.random.choice(self.fleet.living()).name

    def suspension(self):
        device = self.device()
        suspended = self.random.choice([device, self.fleet.name])
        assert not self.waits(self.first, f"BEGIN; {self.token(device)}")
        is_blocked = self.waits(self.admin, f"BEGIN; SELECT federated_suspend_island('{suspended}', 'stolen')")
        assert is_blocked, "a suspension does not wait for a renewal in progress"
        assert self.waits(self.second, f"BEGIN; {self.token(device)}"), "a renewal overtakes a suspension"
        self.first.run("ROLLBACK")
        assert not self.admin.is_blocked(self.observer), "a suspension waits for a later call"
        self.admin.run("ROLLBACK")
        assert not self.second.is_blocked(self.observer)
        self.second.run("ROLLBACK")

    def batches(self):
        devices, batches = [self.device(), self.device()], {}
        for number, connection in enumerate([self.first, self.second]):
            names = [*self.random.sample(devices, 2), f"{self.fleet.name}.batch{number}"]
            batches[connection] = ["BEGIN", *map(self.token, names), "ROLLBACK"]
        while unfinished := [connection for connection, queries in batches.items() if queries]:
            ready = [connection for connection in unfinished if not connection.is_blocked(self.observer)]
            assert ready, "two batches of tokens deadlock"
            for connection in ready:
                self.waits(connection, batches[connection].pop(0))

    def heartbeat(self):
        """Send a heartbeat beside open calls, which skip their own because the last one is under a second old."""
        device = self.fleet.islands[self.device()]
        for function in f"check_in('{self.fleet.name}')", "away(5)", f"heartbeat_members(ARRAY['{device.name}'])":
            as_device = f"BEGIN; SET LOCAL federated_group.member = '{device.name}'"
            self.fleet.call(device, "heartbeat")
            assert not self.waits(self.first, f"{as_device}; SELECT federated_{function}")
            self.fleet.clock.advance(1.1)
            is_blocked = self.waits(self.second, f"{as_device}; SELECT federated_heartbeat()")
            assert not is_blocked, f"a heartbeat waits for {function}"
            self.first.run("ROLLBACK")
            self.second.run("ROLLBACK")
        device.heard = self.fleet.clock.now
