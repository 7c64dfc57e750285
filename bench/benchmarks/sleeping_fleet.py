"""Server CPU time of a session of three sites, alone and beside 20,000 sleeping devices of another workload.

The session trains three rounds from version 1 with config key "islands", is evaluated, and has its document read.
"""

from functools import partial

from lib.federation import PATIENCE
from lib.main import Bench
from lib.report import Report
from lib.survey import COHORT, ENROLLED, Survey, surveying
from lib.timing import in_turns

SITES = ["island-1", "island-2", "island-3"]
HAS_ENDED = """
    SELECT s.finished_at IS NOT NULL FROM federated.sessions s
    WHERE s.id = %s AND (s.finished_at IS NOT NULL OR EXISTS (
        SELECT FROM federated.open_round_of(s.id) r JOIN federated.tasks t ON t.round_id = r.id
        WHERE t.state = 'assigned'))"""


def session_seconds(survey: Survey) -> float:
    before = survey.clock()
    session = survey.fed.start(survey.app.sites_workload, 3, 3, islands=SITES, base_version="1")
    while not survey.fed.wait(HAS_ENDED, session)[0]:
        for site in survey.app.sites:
            survey.work(site)
    document = survey.gateway.call(survey.app.admin, "session", session)
    if document["status"] != "completed":
        raise RuntimeError(f"the sites' session is {document['status']}")
    return survey.clock() - before


def put_to_sleep(survey: Survey) -> str:
    """Let the fleet join a session and go offline, and return that session, which waits for it."""
    session = survey.app.start(10, COHORT, heartbeat_timeout=PATIENCE)
    survey.fed.wait_for_round(session, 1)
    survey.go_offline()
    survey.fed.admin.execute("VACUUM ANALYZE")
    return session


def run(bench: Bench, report: Report) -> None:
    devices = bench.size(20_000, 500)
    with surveying(bench.work / "alone", ENROLLED) as alone, surveying(bench.work / "beside", devices) as beside:
        alone.fed.admin.execute("VACUUM ANALYZE")
        actions = {"alone": partial(session_seconds, alone), "beside": partial(session_seconds, beside)}
        waiting = put_to_sleep(beside)
        results = {"whose session waits": in_turns(actions, bench.repeats)}
        beside.fed.discard(waiting)
        results["without a session"] = in_turns(actions, bench.repeats)
    for fleet, seconds in results.items():
        usual = report.figure("alone", seconds["alone"])
        slowed = report.figure(f"beside a fleet {fleet}", seconds["beside"])
        report.ratio(f"alone over beside a fleet {fleet}", usual / slowed, 0.5)
