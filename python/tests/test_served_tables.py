"""fed model serve answers each row of a table as predict() does, whatever the other rows and requests are."""

from concurrent.futures import ThreadPoolExecutor
from random import Random
from threading import Semaphore

import openai
import pytest
from support.serving import (
    reply_of,
    same,
    serve,  # noqa: F401 - a fixture
    serving,
)
from support.waiting import until
from table_models import COLUMNS, ROW, saved_model

import federated

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def table(tmp_path_factory):
    return saved_model(tmp_path_factory.mktemp("table") / "risk")


@pytest.fixture(scope="module")
def table_server(table):
    with serving(table) as served:
        yield served


def test_a_table_gets_the_predictions_of_predict(table, table_server):
    rows = [ROW, {**ROW, "age": 700}, {**ROW, "ward": None}, {**ROW, "Cost": "\ud83d"}]
    assert table_server.predict(rows, threshold=0.01) == federated.load(table).predict(rows, 0.01)
    assert table_server.predict([]) == [] and "must be an object" in table_server.predict([ROW, "text"])[1]["note"]


def test_an_omitted_key_is_an_empty_cell(table_server):
    omitted = {key: ROW[key] for key in ROW if key != "age"}
    (expected,) = table_server.predict([{**ROW, "age": None}])
    assert expected["y"] and expected["note"] == "age is missing"
    for options in ({}, {"allow": ["absent-columns"]}, {"answers": {"age": "years"}}, {"answers": {"age": "none"}}):
        assert [one["p(yes)"] for one in table_server.predict([omitted], **options)] == [expected["p(yes)"]]
    assert table_server.predict([ROW, omitted])[1] == expected
    assert "none of the model's inputs" in table_server.predict([ROW, {"other": 1}])[1]["note"]


def test_no_prediction_depends_on_the_other_rows(tmp_path, serve):  # noqa: F811
    share = {"name": "share %", "range": [0, 100], "mean": 50, "sd": 20}
    served, random = serve(saved_model(tmp_path / "risk", columns=[*COLUMNS, share])), Random(0)
    cells = {
        "Cost": [120.5, 7, "2.500", "2,5", "2.5", "1,200", "12 EUR", None, 10**400, [1], True],
        "seen": ["2022-03-04", "03/04/2022", "23/04/2022", "04/23/2022", 44_000, "", None],
        "share %": [60, 0.6, "0.6", "60%", 0],
        "ward": ["ICU", "3", "unknown", 3],
    }
    plain = {**ROW, "share %": 60}
    rows = [plain | {name: random.choice(cells[name]) for name in random.sample(list(cells), 2)} for _ in range(150)]
    rows += [{key.upper(): cell for key, cell in plain.items()}, plain]
    for options in ({}, {"answers": {"date-order": "month", "decimal": ","}}):
        together = served.predict(rows, **options)
        for row, found in zip(rows, together, strict=True):
            status, reply = served.call("/v1/predict", {"rows": [row], **options})
            assert (
                same([found]) == reply["predictions"] if status == 200 else found["note"] == reply["error"]["message"]
            )
        assert 50 < sum(one["y"] is not None for one in together) < 150


def test_a_sites_formats_settle_only_what_is_ambiguous(tmp_path, serve):  # noqa: F811
    served = serve(saved_model(tmp_path / "risk", site_answers={"decimal": ",", "date-order": "day"}))
    cases = [
        ({"Cost": "2.500", "seen": "03/04/2022"}, {"Cost": 2500, "seen": "2022-04-03"}),
        ({"Cost": "2.5", "seen": "04/23/2022"}, {"Cost": 2.5, "seen": "2022-04-23"}),
    ]
    written, meant = ([ROW | case[side] for case in cases] for side in (0, 1))
    assert served.predict(written) == same(served.predict(meant))
    found = served.predict(written[:1], answers={"date-order": "month"})
    assert found == same(served.predict([ROW | {"Cost": 2500, "seen": "2022-03-04"}]))


def test_rows_that_are_slow_to_read_hold_up_no_other_request(table_server, monkeypatch):
    backend, allowed, sizes = table_server.backend, Semaphore(0), []

    def held_read(rows, query, read=backend.read):
        sizes.append(len(rows))
        allowed.acquire()
        return read(rows, query)

    monkeypatch.setattr(backend, "read", held_read)
    slow = table_server.send("/v1/predict", {"rows": [{**ROW, "seen": "03/04/2022"}] * 20})
    until(lambda: sizes)
    quick = table_server.send("/v1/predict", {"rows": [ROW, {"age": 50}] * 200})
    until(table_server.arrivals.qsize)
    allowed.release(3)
    assert reply_of(quick)[0] == 200 and sizes[:3] == [1, 1, 400]
    allowed.release(20)
    assert reply_of(slow)[0] == 422


def test_a_row_that_stops_predict_fails_alone(table, table_server):
    rows = [ROW, *[{**ROW, "seen": "01/02/2022"}] * 2]
    with pytest.raises(federated.FederatedError):
        federated.load(table).predict(rows)
    good, bad, _ = table_server.predict(rows)
    assert [good] == table_server.predict([ROW]) and bad["y"] is None and "day or the month" in bad["note"]


def test_another_request_never_settles_an_ambiguous_date(table_server):
    bodies = [{"rows": [{**ROW, "seen": day}]} for day in ("25/02/2022", "01/02/2022")] * 20
    with ThreadPoolExecutor(8) as pool:
        assert [status for status, _ in pool.map(table_server.call, ["/v1/predict"] * 40, bodies)] == [200, 422] * 20


def test_a_table_is_no_chat_model(table_server):
    with pytest.raises(openai.BadRequestError, match="use POST /v1/predict"):
        table_server.chat("Hello")
    assert "use POST /v1/predict" in table_server.call("/v1/embeddings", {})[1]["error"]["message"]
