"""Large tables are read by column. They must give exactly what the same lines give row by row."""

import gzip
import math
import random
import zipfile
from collections import Counter
from types import SimpleNamespace

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from sites import proposal_of, settings_with

from federated import FederatedError
from federated._bases.loading import device_memory
from federated._read import memory, read
from federated._read.formats import decoding, separated
from federated._read.parsing.numbers import number
from federated._site import dataset
from federated._site.data import SiteData
from federated._site.dataset import Reading, account, examples_of
from federated._site.folder import Folder
from federated._site.joining.request import Approver
from federated._site.site import Site
from federated._util import cgroups

pa = pytest.importorskip("pyarrow")
torch = pytest.importorskip("torch")
from federated._read.arrow import ArrowCells  # noqa: E402
from federated._read.sheet import stored_table  # noqa: E402
from federated.recipes import new_training, recipe_of, with_privacy  # noqa: E402
from federated.recipes.loop import mean_loss  # noqa: E402
from federated.recipes.table.optimizer import FunctionalAdamW  # noqa: E402

COLUMNS = [
    {"name": "amount", "range": [-1000, 9000], "mean": 100, "sd": 500, "missing": [-99]},
    {"name": "kind", "values": ["a", "b", "c"]},
    {"name": "day", "range": ["2020-01-01", "2029-12-31"]},
    {"name": "ill", "values": ["no", "yes"]},
]


def table(columns=COLUMNS, target="ill", salt="site", **options):
    return recipe_of(new_training("table", columns=columns, target=target, **options), salt)


def by_column(path, *arguments, sample_rows=4, block=2**12):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(separated, "SAMPLE_ROWS", sample_rows)
        patch.setattr(separated, "BLOCK", block)
        patch.setattr(decoding, "MAX_UNDECODABLE_SHARE", 1)
        return read(path, *arguments)


def by_row(path, *arguments):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(separated, "SAMPLE_ROWS", 10**9)
        patch.setattr(separated, "BLOCK", 10**9)
        patch.setattr(decoding, "MAX_UNDECODABLE_SHARE", 1)
        return read(path, *arguments)


def write(path, lines, header="amount,kind,day,ill"):
    path.write_text("\n".join([header, *lines]) + "\n")
    return path


def plain_lines(count, seed=0):
    draw = random.Random(seed)
    return [
        f"{draw.uniform(0, 500):.2f},{draw.choice('abc')},2024-03-{draw.randint(10, 28)},{draw.choice(['no', 'yes'])}"
        for _ in range(count)
    ]


# No part of a cell is a wanted name, because only the sample is searched for the header.
CELLS = ["1", "x y", "", " z ", '"q"', '"m{0}n"', '"m""n"', ' "s"', '"t" ', '5" pipe', '"open', "\u00e9", "\udce9"]
CELLS += ['"two\nlines"', '"u\n1{0}2{0}3\nv"', "\u00a0", "\ufeff1"]


@settings(max_examples=150)
@given(
    st.sampled_from(",;\t| \u00a7"),
    st.sampled_from(["a{0}b{0}c", "a{0}b{0}c{0}", '""{0}b{0}c', "a{0}b", "b"]),
    st.lists(
        st.lists(st.sampled_from(CELLS), min_size=3, max_size=3) | st.lists(st.sampled_from(CELLS), max_size=5),
        max_size=30,
    ),
)
def test_odd_lines_give_the_same_rows_and_notes(tmp_path_factory, separator, header, rows):
    path = tmp_path_factory.getbasetemp() / "odd.csv"
    lines = [header, *["x{0}2{0}3"] * 3, *map("{0}".join, rows), "x{0}2{0}3"]
    path.write_bytes("\n".join(lines).format(separator).encode(errors="surrogateescape"))
    arguments = ["b"], {"separator": separator}
    try:
        expected = by_row(path, *arguments)
    except FederatedError:
        return
    found = by_column(path, *arguments)
    assert stored_table(found) and (found.columns, found.notes) == (expected.columns, expected.notes)
    assert found.rows == expected.rows and sorted(found.rejected) == sorted(expected.rejected)


def test_quoted_cells_span_blocks(tmp_path):
    path = write(tmp_path / "a.csv", [f'{n},"one\n{n},x\n\nfour"' if n % 3 else f"{n},y" for n in range(300)], "a,b")
    found = by_column(path, block=40)
    assert found.lines[-1] == 898 and found.rows == by_row(path).rows and len(found.rows) == 300


@pytest.mark.parametrize(
    ("record", "cells"),
    [
        # By itself, the last line of this record is a well-formed row of the usual width.
        ('"w\nx,",5"', ["w\nx,", '5"']),
        ('x,"y\n"",z"', ["x", 'y\n",z']),
        ('"x\ny",z', ["x\ny", "z"]),
        ('x,"y\n1,2\n\n3,4"', ["x", "y\n1,2\n\n3,4"]),
        ('"w\nx","y\nz"', ["w\nx", "y\nz"]),
    ],
)
def test_no_line_of_a_quoted_cell_becomes_a_row(tmp_path, record, cells):
    """The record falls at the end of the sample, within a block, across two blocks and at the end of the file."""
    lines, expected, line = [], [], 2
    for gap in (2, *range(10)):
        for text, (a, b) in [*[("p,q", "pq")] * gap, (record, cells)]:
            lines.append(text)
            expected.append((line, {"a": a, "b": b}))
            line += 1 + text.count("\n")
    path = write(tmp_path / "a.csv", lines, "a,b")
    for block in (*range(20, 28), 2**12):
        sheet = by_column(path, ["a", "b"], block=block)
        assert stored_table(sheet)
        assert (sheet.rows, sheet.rejected) == (expected, []), block


@settings(max_examples=300)
@given(
    st.lists(
        st.text("0019.,-+()$%e '\u20ac\u0661", max_size=9)
        | st.floats().map(repr)
        | st.floats(0, 1e7).map("{:,.2f}".format).flatmap(lambda n: st.sampled_from([f"({n})", f"{n}-", f"${n}"])),
        min_size=1,
    ),
    st.sampled_from(".,"),
    st.sampled_from([1, 100]),
)
def test_numbers_by_column_equal_numbers_by_cell(texts, decimal, whole):
    def parse(text):
        try:
            found = number(text, decimal, whole)
        except ValueError:
            found = None
        return math.nan if found is None else found

    cells = ArrowCells(pa.chunked_array([pa.array(["9", *texts])[1:], ["12"]]))
    *found, last = cells.numbers(parse, decimal).tolist()
    assert last == 12
    assert all(math.isnan(one) or repr(one) == repr(parse(text)) for one, text in zip(found, texts, strict=True))


def test_amounts_need_no_python_object():
    texts = ["$1,984.43", "(375.98)", "875.83-", "0.30000000000000004", "-7", "?"]
    cells = ArrowCells(pa.chunked_array([texts]))
    numbers = cells.numbers(lambda text: math.nan if text == "?" else number(text, "."), ".")
    np.testing.assert_equal(numbers, [1984.43, -375.98, -875.83, 0.30000000000000004, -7, np.nan])


def odd_file(path):
    lines = plain_lines(400)
    for index, cells in {
        20: "-99,a,2024-01-02,no",
        21: "-99.0,,2024-01-02 08:30:00,no",
        50: "9500,d,2024-01-02,yes",
        51: "9600,d,2024-01-02,yes",
        70: "many,a,2024-01-02,yes",
        80: "<5,A,2024-01-02,",
        90: "?,?,?,yes",
        91: "(12.50),b,2024-01-02,yes,extra",
        92: '"$1,984.43",b,2024-01-02,YES',
    }.items():
        lines[index] = cells
    return write(path, lines)


def test_the_report_and_the_examples_are_the_same(tmp_path):
    path, recipe, results = odd_file(tmp_path / "a.csv"), table(), []
    for sheet in (by_row(path), stored := by_column(path)):
        examples = examples_of(recipe, sheet)
        reading = Reading(path, sheet, examples)
        sides = repr([[*examples.trained], [*examples.held_out]])
        results.append(([*account(sheet, examples)], sides, reading.missing, reading.labels(recipe)))
    assert results[0] == results[1] and stored_table(stored)
    assert results[1][0][:9] == [
        "Your file: 400 examples, 4 left out.",
        '    line 72: amount: "many" is not a number',
        "    line 82: ill is missing",
        "    line 92: all inputs are missing",
        "    line 93: 5 cells instead of 4; put quotes around a cell that contains the separator",
        "Missing cells (the rows are still used): amount 2, kind 1.",
        "Clamped to the range or limit:",
        "    2 rows, such as line 52: amount is 9500, outside the range -1000 to 9000",
        "Unknown values, treated as missing (use --map to replace them):",
    ]


def test_an_array_of_rows_has_the_loss_of_its_single_rows(tmp_path):
    recipe = table()
    examples = recipe.examples(by_column(odd_file(tmp_path / "a.csv")))
    net = recipe.build()
    torch.nn.init.normal_(net.linear.weight, std=0.1)
    assert mean_loss(recipe, net, examples.trained) == pytest.approx(mean_loss(recipe, net, [*examples.trained]))


def test_the_optimizer_takes_the_steps_of_adamw(tmp_path, monkeypatch):
    inputs, truth = table().tensors_of(table().examples(read(write(tmp_path / "a.csv", plain_lines(50)))).trained)
    weights = []
    for kind in (torch.optim.AdamW, FunctionalAdamW):
        monkeypatch.setattr("federated.recipes.table.network.FunctionalAdamW", kind)
        recipe = table()
        torch.manual_seed(0)
        optimizer = recipe.make_optimizer(net := recipe.build(), 0.05, 50)
        for _ in range(20):
            optimizer.zero_grad()
            recipe.losses_of(net(inputs), truth).mean().backward()
            optimizer.step()
        weights.append(net.state_dict())
    assert weights[0]["output.weight"].any()
    torch.testing.assert_close(*weights, atol=1e-4, rtol=1e-3)


def held_out(recipe, path, lines):
    examples = recipe.examples(by_column(write(path, lines)))
    return Counter(map(repr, examples.held_out)), examples


def test_the_split_is_a_tenth_and_survives_growth_and_reordering(tmp_path):
    path, lines = tmp_path / "a.csv", plain_lines(3000) + ["1,a,2024-01-02,no"] * 1000
    held, _ = held_out(table(), path, lines)
    assert held.total() == pytest.approx(400, abs=60) and max(held.values()) == pytest.approx(100, abs=30)
    assert held_out(table(), path, lines[::-1])[0] == held
    assert held <= held_out(table(), path, plain_lines(500, 1) + lines)[0]
    assert len(held & held_out(table(salt="other"), path, lines)[0]) < 60
    # A change of the hash would move the rows of every existing site.
    assert held.total() == 382


def test_one_row_moves_no_other_under_record_privacy(tmp_path):
    recipe, lines = recipe_of(with_privacy(table().training, 3, {})), plain_lines(200) + ["1,a,2024-01-02,no"] * 20
    _, whole = held_out(recipe, tmp_path / "a.csv", lines)
    for index in (0, 100, 205):
        _, fewer = held_out(recipe, tmp_path / "a.csv", lines[:index] + lines[index + 1 :])
        assert set(fewer.groups) <= set(whole.groups) and set(fewer.held_out_groups) <= set(whole.held_out_groups)


def test_a_group_stays_on_one_side(tmp_path):
    lines = [f"{n // 5},a,2024-01-02,no,{'Pp'[n % 2]}{n // 5}" for n in range(1000)] + ["900,b,2024-01-02,no,"] * 50
    sheet = by_column(write(tmp_path / "a.csv", lines, "amount,kind,day,ill,patient"))
    examples = table(group="patient").examples(sheet)
    trained, held = ({inputs[0] for inputs, _ in side if inputs[1]} for side in (examples.trained, examples.held_out))
    assert not trained & held and 8 <= len(held) <= 35 and len({*examples.groups, *examples.held_out_groups}) == 250
    assert sheet.notes == ["Groups by patient: 200. Rows without a group, each treated as its own group: 50."]


@pytest.mark.parametrize(
    ("rows", "config", "given", "expected"),
    [
        (16_000, {}, [], (5, 32)),
        (100_000, {}, [], (5, 256)),
        (900_000, {}, [], (1, 512)),
        (9_000_000, {}, [], (1, 512)),
        (900_000, {}, ["batch_size"], (1, 32)),
        (900_000, {}, ["local_epochs"], (5, 512)),
        (900_000, {"local_epochs": 3, "batch_size": 64}, [], (3, 64)),
    ],
)
def test_epochs_and_batch_size_follow_from_the_rows(rows, config, given, expected):
    recipe = table()
    scaled = recipe.scaled_config({**recipe.config, **config}, rows, given)
    assert (scaled["local_epochs"], scaled["batch_size"]) == expected
    unscaled = recipe_of(with_privacy(recipe.training, 3, {}))
    assert unscaled.scaled_config(recipe.config, rows) == recipe.config


@pytest.mark.parametrize(
    ("document", "steps"), [({"given_keys": []}, 2), ({"given_keys": ["local_epochs"]}, 10), ({}, 90)]
)
def test_a_task_says_which_keys_the_session_has_set(tmp_path, monkeypatch, document, steps):
    class Task(SimpleNamespace):
        def __getattr__(self, name):
            return self.config.get(name)

    monkeypatch.setattr("federated.recipes.table.recipe.MAX_STEPS", 1)
    recipe, calls = table(), []
    data = recipe.examples(read(write(tmp_path / "a.csv", plain_lines(620))))
    task = Task(document=document, config=dict(recipe.config), data=data, log=dict, proximal=calls.append)
    recipe.train(recipe.build(), task)
    assert len(calls) == steps


PRICES = [
    {"name": "area", "range": [0, 1000], "mean": 100, "sd": 80},
    {"name": "price", "range": [10, 1e5], "scale": "log"},
]


def test_a_logarithmic_target_and_a_long_tail(tmp_path):
    recipe = table(columns=PRICES, target="price")
    lines = ["50,1000"] * 40 + ["90000,100", "-90000,100", "50,0"]
    examples = recipe.examples(sheet := read(write(tmp_path / "a.csv", lines, "area,price")))
    assert "price is 0 or less are left out" in sheet.warnings[0]
    assert [*examples.left_out] == [43, 44] and "line 42: area is 90000, outside" in examples.note
    assert {recipe.show(one) for one in examples.trained} <= {
        "area 50  \u2192  price 1000",
        "area 1000  \u2192  price 100",
    }
    assert recipe.in_own_terms(torch.tensor([[-9.0], [0.5], [9.0]])).tolist() == pytest.approx([10, 1e4, 1e5])


@pytest.mark.parametrize(
    ("change", "target", "message"),
    [
        ({"scale": "ln"}, "price", 'must be "linear" or "log"'),
        ({"range": [0, 9]}, "price", "needs a range above 0, but it has 0 to 9"),
        ({}, "area", "only the target may have"),
    ],
)
def test_a_wrong_scale_is_refused(change, target, message):
    with pytest.raises(FederatedError, match=message):
        table(columns=[PRICES[0], {**PRICES[1], **change}], target=target)


def site_data(path):
    recipe, member = table(), SimpleNamespace(host_id="north", baseline=None, folder=Folder(path.parent / "north"))
    settings = settings_with(file=path, training=recipe.training)
    data = SiteData(SimpleNamespace(name="north", settings=settings, members=SimpleNamespace(known=lambda: [member])))
    data.recipe = recipe
    return data


def test_joining_makes_no_object_for_each_cell(tmp_path):
    settings = settings_with(file=str(write(tmp_path / "a.csv", plain_lines(1500))), training=table().training)
    proposal = proposal_of(Site(Folder(tmp_path / "north"), settings), Approver.DRY_RUN)
    summary, reading = proposal.site.settings.summary, proposal.data.largest.reading
    assert summary["examples"] == 1500 and reading.missing and reading.digest and stored_table(reading.sheet)


def test_an_unchanged_file_is_read_once(tmp_path, monkeypatch):
    data = site_data(path := write(tmp_path / "a.csv", plain_lines(30)))

    def is_read_again():
        before = data.members and data.largest.reading
        data.load(path, in_session=False)
        return data.largest.reading is not before

    monkeypatch.setattr(dataset, "TIMESTAMP_RESOLUTION", math.inf)
    assert is_read_again() and is_read_again()
    monkeypatch.setattr(dataset, "TIMESTAMP_RESOLUTION", -1)
    assert is_read_again() and not is_read_again()
    data.site.settings.answers["decimal"] = "."
    assert is_read_again() and not is_read_again()
    write(path, plain_lines(31))
    assert is_read_again() and data.largest.reading.counts["examples"] == 31


@pytest.fixture
def system(tmp_path, monkeypatch):
    """Return a function that writes one of the files of a system with 8 GB of available memory."""

    def put(name, text):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    put("proc/meminfo", "MemFree: 5 kB\nMemAvailable:    7812500 kB\nSwapFree: 0 kB\n")
    put("proc/self/status", "Name:\tfed\nVmSize:\t 1000 kB\n")
    put("proc/self/cgroup", "4:memory:/old\n3:cpu:/\n0::/user/fed\n")
    monkeypatch.setattr(memory, "PROC", tmp_path / "proc")
    monkeypatch.setattr(cgroups, "PROC", tmp_path / "proc")
    monkeypatch.setattr(cgroups, "CGROUPS", tmp_path / "groups")
    return put


def test_the_tightest_limit_decides_on_the_available_memory(system, monkeypatch):
    system("groups/user/fed/memory.max", "max\n")
    assert memory.available_memory() == 8e9
    for name, text in {"max": "6000000000", "current": "3000000000", "stat": "anon 1\nfile 1000000000\n"}.items():
        system(f"groups/user/memory.{name}", text)
    assert memory.available_memory() == 4e9
    for name, text in {"limit_in_bytes": "3000000000", "usage_in_bytes": "7", "stat": "total_cache 7"}.items():
        system(f"groups/memory/old/memory.{name}", text)
    assert memory.available_memory() == 3e9
    monkeypatch.setattr(memory.resource, "getrlimit", lambda _: (10**9, -1))
    assert memory.available_memory() == 1e9 - 1024000


def test_training_respects_the_limit_of_a_service(system):
    pytest.importorskip("torch")
    system("groups/memory.max", "900000000\n")
    system("groups/user/fed/memory.max", "max\n")
    assert device_memory("cpu") == 9e8
    system("groups/user/memory.max", "500000000\n")
    assert device_memory("cpu") == 5e8


def test_a_file_that_cannot_fit_is_refused_before_it_is_read(system, tmp_path):
    with (path := tmp_path / "a.csv").open("w") as sparse:
        sparse.truncate(3 * 10**9)
    with pytest.raises(FederatedError, match=r"the 3.0 GB of .* needs at least 9.0 GB of memory, but 8.0 GB are avail"):
        read(path)
    system("proc/meminfo", "MemAvailable: 20000 kB\nSwapFree: 0 kB\n")
    path.write_bytes(gzip.compress(b"1,2\n" * 3_000_000))
    with pytest.raises(FederatedError, match="with over 12 MB of data needs at least 24 MB of memory, but 20 MB"):
        read(path)
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("a.csv", b"1,2\n" * 3_000_000)
    with pytest.raises(FederatedError, match=r"the 12 MB of .* needs at least 36 MB"):
        read(path)


def test_rows_that_cannot_fit_as_objects_are_refused(system, tmp_path, monkeypatch):
    sheet = by_column(path := write(tmp_path / "a.csv", plain_lines(100)))
    monkeypatch.setattr("federated._read.sheet.BYTES_PER_CELL", 10**8)
    with pytest.raises(FederatedError, match=r"100 rows of 4 columns row by row needs at least 40\.0 GB"):
        list(sheet.rows)
    assert len(table().examples(sheet)) > 80
    monkeypatch.setattr(recipe := table(), "examples", lambda _: np.empty(2**50))
    with pytest.raises(FederatedError, match=r"do not fit in the available 8\.0 GB of memory"):
        dataset.load(recipe, path, {})
