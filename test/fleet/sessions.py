"""Follows a session, and checks each of its steps against the rules for recruiting, deadlines and drop-outs."""

TICK, ROUND_TIMEOUT, STAGE_TIMEOUT, HEARTBEAT_TIMEOUT, RECRUIT_TIMEOUT, LONGEST_SESSION = 2, 24, 12, 30, 12, 900
COMMON = {"round_timeout": ROUND_TIMEOUT, "heartbeat_timeout": HEARTBEAT_TIMEOUT, "recruit_timeout": RECRUIT_TIMEOUT}
STATE = """
    SELECT s.status, s.reason, r.kind, r.compares,
           ARRAY(SELECT (SELECT host_id FROM federated.islands WHERE id = island_id)
                 FROM federated.participants WHERE session_id = s.id),
           (SELECT json_object_agg((SELECT host_id FROM federated.islands WHERE id = island_id), state)
            FROM federated.tasks WHERE round_id = r.id),
           ARRAY(SELECT detail FROM federated.events WHERE session_id = s.id AND kind = 'outage_noticed'),
           ARRAY(SELECT (SELECT host_id FROM federated.islands WHERE id = t.island_id)
                 FROM federated.rounds o JOIN federated.tasks t ON t.round_id = o.id
                 WHERE o.session_id = s.id AND t.state = 'dropped'
                   -- A buffered session withdraws an outdated task, and keeps its Island.
                   AND t.reason IS DISTINCT FROM 'a newer model is available')
    FROM federated.sessions s LEFT JOIN federated.rounds r ON r.session_id = s.id AND r.state = 'open'
    WHERE s.id = %s"""


class Session:
    def __init__(self, workload, kind, rounds, config):
        self.workload, self.config = workload, config
        # The least time that an Island has after its return.
        self.timeout = config.get("grace") or config.get("secagg_advertise_timeout") or ROUND_TIMEOUT
        self.clock, self.seen = workload.clock, workload.seen
        self.began, self.recruiting_steps, self.has_victim = self.clock.now, 0, False
        config = {**COMMON, **config, "seed": workload.random.randrange(1000)}
        self.id = workload.database.call("start_session", kind, workload.id, rounds, config)
        self.is_intermittent = config.get("intermittent", False)
        self.admits_newcomers = self.is_intermittent and config.get("allow_join", True)
        self.can_start = config["min_participants"] <= len(workload.living())
        self.read()

    def read(self):
        row = self.workload.database.run(STATE, self.id)[0]
        self.status, self.reason, self.round_kind, self.compares, participants, tasks, outages, self.dropped = row
        self.participants, self.tasks = set(participants), tasks or {}
        assert not outages, f"there was no outage, but {outages}"

    def has_ended(self):
        return self.status not in ("recruiting", "training")

    def holders(self):
        return [self.workload.islands[name] for name, state in self.tasks.items() if state == "assigned"]

    def lacking(self):
        if not self.is_intermittent or self.round_kind is None or self.compares:
            return 0
        wanted = self.config.get("buffer_size") or self.config["min_updates"]
        return max(wanted - sum(state in ("assigned", "done") for state in self.tasks.values()), 0)

    def needs(self, device):
        may_train = self.admits_newcomers or device.name in self.participants
        if not self.is_intermittent:
            return not self.has_ended() and (may_train or self.status == "recruiting")
        return self.lacking() > 0 and may_train and self.tasks.get(device.name) not in ("assigned", "done")

    def claims_victim(self):
        """Decide whether a device dies with the task that it has just fetched. At most one in each session does."""
        if self.has_victim or self.workload.random.random() < 0.5:
            return False
        self.has_victim = True
        return True

    def check_step(self, step):
        """Check a step that was just taken. Until read() is called, the attributes describe the state before it."""
        self.seen[step] += 1
        if step == "deadline_moved" and self.config.get("secure_aggregation"):
            self.seen["stage's deadline moved"] += 1
        elif step.endswith("_extended"):
            self.check_extension()
        waiting = self.idle_evaluators()
        was_recruiting, participants, dropped = self.status == "recruiting", self.participants, len(self.dropped)
        self.read()
        assert not waiting or self.round_kind == "evaluate", f"the evaluation ended without waiting for {waiting}"
        if was_recruiting:
            self.recruiting_steps += 1
            assert not self.can_start or self.recruiting_steps < 2 or self.status == "training", "it does not start"
        elif self.participants != participants:
            assert self.admits_newcomers, f"{self.participants - participants} joined a fixed cohort"
            self.seen["newcomer"] += 1
        self.seen["dead device dropped"] += len(self.dropped) - dropped
        if not self.has_ended():
            self.check_dropouts()

    def check_extension(self):
        for island in self.holders():
            assert self.clock.now >= island.due + self.timeout, f"a deadline passed while {island.name} was away"

    def idle_evaluators(self):
        """List the living participants that could fill an evaluation which lacks Islands."""
        if self.round_kind != "evaluate" or not self.lacking():
            return []
        return [one.name for one in self.workload.living() if one.name in self.participants - self.tasks.keys()]

    def check_dropouts(self):
        for island in map(self.workload.islands.get, self.dropped):
            assert not island.is_alive, f"{island.name} was dropped, but is alive and due at {island.due:.1f}"
            assert self.clock.now >= island.due + self.timeout, f"{island.name} was dropped before it was missed"

    def check_turn(self):
        """Check what must have happened by now."""
        now = self.clock.now
        assert now <= self.began + LONGEST_SESSION, "it does not end"
        assert self.status != "recruiting" or now <= self.began + RECRUIT_TIMEOUT + TICK, "it outlasts recruit_timeout"
        for island in self.holders():
            missed = max(island.due, island.heard, self.began + RECRUIT_TIMEOUT) + HEARTBEAT_TIMEOUT
            assert now <= missed + TICK, f"{island.name} still holds the round, but was to be dropped at {missed:.1f}"
        if self.has_ended():
            assert self.status == ("completed" if self.can_start else "failed"), f"it is {self.status}: {self.reason}"
