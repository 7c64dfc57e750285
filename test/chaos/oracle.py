"""What must be true when the sessions of a run have ended, whatever has happened to it. Each check gives lines that say what is wrong."""

import collections
import hashlib
import re
from dataclasses import dataclass, field

import numpy

import expected
import trainer

SLICE = 1048320

# Every row of these is a fault.
OF_A_SESSION = {
    "rounds that are missing or open": """
        SELECT n, r.state FROM generate_series(1, (SELECT total_rounds FROM federated.sessions WHERE id = %(session)s)) n
        LEFT JOIN federated.rounds r ON r.session_id = %(session)s AND r.kind = 'train' AND r.round_no = n WHERE r.state IS DISTINCT FROM 'closed'""",
    "a round does not go on from the last one": """
        SELECT r.round_no FROM federated.rounds r JOIN federated.rounds last ON last.session_id = r.session_id AND last.kind = 'train'
            AND last.round_no = r.round_no - 1 WHERE r.session_id = %(session)s AND r.kind = 'train' AND r.base_version_id <> last.result_version_id""",
    "an update counted in two rounds": """
        SELECT u.island_id, encode(u.digest, 'hex') FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
        WHERE r.session_id = %(session)s AND r.kind = 'train' AND u.state = 'accepted' GROUP BY u.island_id, u.digest HAVING count(*) > 1""",
    "an accepted update has no place in its round": """
        SELECT r.round_no, u.island_id FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
        WHERE r.session_id = %(session)s AND r.kind = 'train' AND u.state = 'accepted' AND u.position IS NULL AND u.secagg_attempt IS NULL""",
    "a round was not paid by its price": """
        SELECT r.round_no, u.island_id, sum(l.amount) FROM federated.rounds r JOIN federated.updates u ON u.round_id = r.id AND u.state = 'accepted'
        LEFT JOIN federated.ledger l ON l.round_id = r.id AND l.island_id = u.island_id AND l.kind = 'payment'
        WHERE r.session_id = %(session)s AND r.kind = 'train' GROUP BY r.round_no, u.island_id, u.num_samples
        HAVING coalesce(sum(l.amount), 0) <> 1250000 + 2000 * least(u.num_samples, 400)""",
    "a version of a private round is not charged once": """
        SELECT r.round_no, count(c.id) FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
        LEFT JOIN federated.privacy_charges c ON c.version_id = r.result_version_id
        WHERE s.id = %(session)s AND s.config ? 'dp_sigma' AND r.kind = 'train' GROUP BY r.round_no
        HAVING count(c.id) <> 1 OR min(c.noise_multiplier) < min((s.config ->> 'dp_sigma')::float8) - 1e-9""",
    "two versions of one round were released": """
        SELECT v.round FROM federated.versions v WHERE v.session_id = %(session)s AND v.status = 'ready'
        GROUP BY v.round HAVING count(*) > 1""",
}
OF_THE_SERVER = {
    "the ledger is wrong": "SELECT * FROM federated_audit_ledger()",
    "balances do not sum up to zero": "SELECT sum(balance) FROM federated.accounts HAVING sum(balance) <> 0",
    "credits are left in escrow": """
        SELECT a.holder, a.balance FROM federated.accounts a JOIN federated.sessions s ON s.id::text = a.holder
        WHERE a.kind = 'escrow' AND a.balance <> 0 AND s.finished_at IS NOT NULL""",
    "a chain of events is broken": "SELECT v::text FROM federated_verify_events() v WHERE NOT ok",
    "events wait for their place": "SELECT session_id, kind FROM federated.event_queue",
    "a table without an owner": """
        SELECT c.relname FROM pg_class c WHERE c.relnamespace = 'federated'::regnamespace AND c.relkind = 'r' AND c.relname ~ '^(version|round|update|state)_[0-9]'
        AND NOT EXISTS (SELECT FROM federated.vectors v WHERE v.relation = c.relname)""",
    "a vector without a table": """
        SELECT v.id, v.relation FROM federated.vectors v WHERE to_regclass(format('federated.%I', v.relation)) IS NULL""",
    "small pages without a vector": """
        SELECT DISTINCT p.vector_id FROM federated.small_pages p WHERE NOT EXISTS (SELECT FROM federated.vectors v WHERE v.id = p.vector_id)""",
    # A crash leaves the files of tables that were just being made: nothing is in them but the first page of an index.
    "a file without a table": """
        SELECT file, stat.size FROM pg_database d, pg_ls_dir('base/' || d.oid) file, pg_stat_file(format('base/%s/%s', d.oid, file), true) stat
        WHERE d.datname = current_database() AND file ~ '^[0-9]+([.][0-9]+)?$' AND stat.size > 8192
        AND NOT EXISTS (SELECT FROM pg_class c WHERE pg_relation_filenode(c.oid) = split_part(file, '.', 1)::oid)""",
    "work of rounds that are over": """
        SELECT r.id, r.state FROM federated.rounds r WHERE r.state IN ('closed', 'abandoned')
        AND (EXISTS (SELECT FROM federated.chunks c WHERE c.round_id = r.id) OR EXISTS (SELECT FROM federated.measures m WHERE m.round_id = r.id))""",
    "something is due and not done": "SELECT d::text FROM federated.due d WHERE d.due_at < now() - interval '5 seconds'",
    # Which sessions may fail check_sessions() knows.
    "health() complains": """SELECT h::text FROM federated.health() h WHERE NOT ok AND "check" <> 'failed sessions'""",
}
# Of all sessions, once everything is sent. What was logged before the subscription is not for its receiver.
OF_WEBHOOKS = {
    "an event that was not sent": """
        SELECT s.name, e.id, e.kind, d.state, d.error FROM federated.webhooks w JOIN federated.sessions s ON s.id = w.session_id
        JOIN federated.events first ON first.session_id = s.id AND first.kind = 'webhook_subscribed'
        JOIN federated.events e ON e.session_id = s.id AND e.position > first.position
        LEFT JOIN federated.webhook_deliveries d ON d.event_id = e.id AND d.webhook_id = w.id WHERE d.state IS DISTINCT FROM 'delivered'""",
}


@dataclass
class Round:
    """What is needed to work out its result."""
    base: numpy.ndarray
    result: numpy.ndarray
    hosts: list = field(default_factory=list)
    deltas: list = field(default_factory=list)
    samples: list = field(default_factory=list)
    staleness: list = field(default_factory=list)


def rows_of(server, queries, **named):
    for name, query in queries.items():
        for row in server.run(query, **named):
            yield f"{name}: {', '.join(map(str, row))}"


def weights(server, version):
    """A version's values, and whether its pages are what its digest says."""
    digest, data = server.run("""
        SELECT m.digest, string_agg(federated.read_slice(v.relation, v.id, n, federated.slice_length(v.bytes, n)), '' ORDER BY n)
        FROM federated.model_versions m JOIN federated.vectors v ON v.id = m.vector_id, generate_series(0, federated.slice_count(v.bytes) - 1) n
        WHERE m.id = %s GROUP BY m.id""", version)[0]
    return numpy.frombuffer(data, "<f4"), digest == digest_of(data)


def digest_of(data):
    return hashlib.sha256(b"".join(hashlib.sha256(data[i:i + SLICE]).digest() for i in range(0, len(data), SLICE))).digest()


def rounds_of(server, session):
    """Every round of training with the updates that counted, and what is wrong with them."""
    for number, base, result in server.run("""
            SELECT r.round_no, r.base_version_id, r.result_version_id FROM federated.rounds r
            WHERE r.session_id = %s AND r.kind = 'train' AND r.state = 'closed' ORDER BY r.round_no""", session):
        (before, _), (after, whole) = weights(server, base), weights(server, result)
        problems = [] if whole else [f"round {number}: the pages of the result have another digest"]
        made = Round(before, after)
        for host, samples, sent, given, late, masks in server.run("""
                SELECT i.host_id, u.num_samples, u.digest, g.base_version_id, r.round_no - g.round_no, u.secagg_attempt
                FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.islands i ON i.id = u.island_id
                JOIN federated.rounds g ON g.id = federated.given_round(u.id)
                WHERE r.session_id = %s AND r.kind = 'train' AND r.round_no = %s AND u.state = 'accepted' ORDER BY i.host_id COLLATE "C" """,
                session, number):
            delta = trainer.delta(host, weights(server, given)[0].tobytes())
            if masks is None and sent != digest_of(delta):
                problems.append(f"round {number}: {host} did not send what is counted")
            made.hosts.append(host)
            made.deltas.append(numpy.frombuffer(delta, "<f4").astype(float))
            made.samples.append(samples)
            made.staleness.append(late)
        yield number, made, problems


def compare(kind, number, made, model, config):
    """The same bytes where nothing but sums is involved, and otherwise all but the last digits; noise as large as it was charged."""
    if kind == "private":
        deviation = config["dp_sigma"] * config["dp_clip_norm"] / config["min_participants"]
        ratio = ((made.result.astype(float) - model) ** 2).mean() / deviation**2
        if abs(ratio - 1) > 6 * (2 / len(model)) ** 0.5:
            return [f"round {number}: the variance of the noise is {ratio:.3f} of what was charged"]
    elif kind in ("adaptive", "robust"):
        if not numpy.allclose(made.result, model, rtol=1e-6, atol=1e-6 * abs(model).max()):
            return [f"round {number}: the model is off by {abs(made.result - model).max()}"]
    elif made.result.tobytes() != model.tobytes():
        return [f"round {number}: {(made.result != model).sum()} values of the model differ, by up to {abs(made.result - model).max()}"]
    return []


class Oracle:
    """Remembers results: whoever counts the same updates ends in the same bytes, with or without faults."""

    def __init__(self, world):
        self.world, self.results, self.seen = world, {}, 0

    def check_models(self, session, kind):
        server, memory, history = self.world.server, {}, [kind]
        config = server.value("SELECT config FROM federated.sessions WHERE id = %s", session)
        for number, made, problems in rounds_of(server, session):
            yield from problems
            yield from compare(kind, number, made, expected.MODELS[kind](made, config, memory), config)
            history += [tuple(zip(made.hosts, made.staleness))]
            first = self.results.setdefault(tuple(history), made.result.tobytes())
            if kind != "private" and first != made.result.tobytes():
                yield f"round {number}: the same updates made other bytes than in an earlier run"

    def check_authors(self):
        """Each Island reports a sample count of its own, which identifies the author of an update or evaluation, also in a failed session."""
        for name, number, host, samples in self.world.server.run("""
                SELECT s.name, r.round_no, i.host_id, u.num_samples FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id
                JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id
                WHERE s.id::text = ANY(%s) AND u.state = 'accepted'""", list(self.world.running)):
            if samples != trainer.samples(host):
                yield f"{name}: round {number}: another Island's update, of {samples} samples, is stored under {host}"

    def check_acknowledged(self, session):
        """Every update whose acknowledgement reached its Island counts, unless the server was set back meanwhile."""
        counted = {(host, digest) for host, digest in self.world.server.run("""
            SELECT i.host_id, encode(u.digest, 'hex') FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
            JOIN federated.islands i ON i.id = u.island_id WHERE r.session_id = %s AND u.state = 'accepted'""", session)}
        for island in self.world.islands.hosts():
            sent, accepted = {}, {}  # by round; a later attempt of secure aggregation takes the place of an earlier one
            for line in island.sent():
                if line["session_id"] == session and line["event"] == "sending":
                    sent[line["round_id"]] = line["digest"]
                elif line["session_id"] == session and line["event"] == "accepted" and not self.world.has_forgotten(line["time"]):
                    accepted[line["round_id"]] = sent[line["round_id"]]
            for round_id, digest in accepted.items():
                if (island.name, digest) not in counted:
                    yield f"an acknowledged update is missing: {island.name}, round id {round_id}"

    def check_log(self):
        """Errors that no fault of ours explains. An Island may ask once for the model of a task that has just ended, and PostgREST
        may listen to a standby before it is promoted. On a full disk new connections may lack a file of PostgreSQL's own."""
        log = self.world.server.log()
        new, self.seen = log[self.seen:], len(log)
        errors = collections.Counter(re.findall(r" ((?:XX\w{3}|42\w{3}|40P01|2\w{4}) (?:ERROR|FATAL|PANIC): .*|.*TRAP: .*|.*signal (?:4|6|7|8|11): .*)", new))
        # The pooler keeps an Island's connection open, and leads it to a standby that is not yet promoted.
        plan = self.world.plan
        pooled_to_standby = plan.pooler and any(fault.kind == "standby promoted" for fault in plan.faults)
        for line, count in errors.items():
            late = re.match("42501 ERROR:  permission denied to read (this model )?version", line) and count <= len(self.world.islands.hosts())
            early = self.world.forgotten and line == "25006 ERROR:  cannot execute LISTEN during recovery"
            early = early or (pooled_to_standby and line.endswith("in a read-only transaction"))
            full = line == "XX000 FATAL:  could not write init file" and "No space left on device" in new
            if not late and not early and not full and not ("signal 6" in line and "PANIC:  could not write to file \"pg_wal" in new):
                yield f"the server's log, {count} times: {line}"

    def check_webhooks(self):
        """What the database says, and whether the receiver knows of it."""
        yield from rows_of(self.world.server, OF_WEBHOOKS)
        received = self.world.received()
        for delivery, event in self.world.server.run("SELECT id::text, event_id FROM federated.webhook_deliveries WHERE state = 'delivered'"):
            if delivery not in received:
                yield f"event {event} has never arrived"

    def check_islands(self):
        for island in self.world.islands.processes:
            if island.ended() is not None:
                yield f"{island.name} has ended by itself, status {island.ended()}"

    def check_sessions(self, sessions):
        for session, kind in sessions.items():
            status, reason, error = self.world.server.run("SELECT status, reason, last_error FROM federated.session_list WHERE id = %s", session)[0]
            if kind == "masked" and any(excuse in (reason or "") for excuse in self.world.excuses):
                continue
            if status != "completed":
                yield f"{kind}: {status}, {reason}, {error}"
                continue
            for problem in (*rows_of(self.world.server, OF_A_SESSION, session=session), *self.check_models(session, kind),
                            *self.check_acknowledged(session)):
                yield f"{kind}: {problem}"

    def check_server(self):
        yield from rows_of(self.world.server, OF_THE_SERVER)
        yield from self.check_islands()
        yield from self.check_log()
