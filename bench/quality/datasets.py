"""The public data sets, and how each is divided among sites and a test set. Cells stay as their files have them."""

from dataclasses import dataclass, field
from pathlib import Path

import numpy as np
import pandas as pd

from quality.sources import HOSPITALS, NIH_SITES

THREE_SITES = ("north", "south", "west")
TITLES = {
    "adult": "Adult",
    "concrete": "Concrete",
    "gusto": "GUSTO-I",
    "heart": "Heart Disease",
    "houses": "house sales",
    "motorcycle": "motorcycle claims",
    "taiwan": "Taiwan credit",
}


@dataclass
class Split:
    sites: dict[str, pd.DataFrame]
    test: pd.DataFrame
    target: str
    # The rows from which a table's columns are drafted, and the workload's replacements by column.
    sample: pd.DataFrame = field(default_factory=pd.DataFrame)
    maps: dict[str, dict[str, str]] = field(default_factory=dict)
    # The rows on which the best round is chosen.
    # The test set, divided like the training rows.
    site_tests: dict[str, pd.DataFrame] = field(default_factory=dict)

    @property
    def pooled(self) -> pd.DataFrame:
        return pd.concat(self.sites.values())


def read(path: Path, names: str = "") -> pd.DataFrame:
    return pd.read_csv(path, names=names.split() or None, dtype=str, keep_default_na=False, skipinitialspace=True)


def thirds(rows: pd.DataFrame) -> dict[str, pd.DataFrame]:
    return {name: rows.iloc[part] for name, part in zip(THREE_SITES, np.array_split(np.arange(len(rows)), 3))}


def train_and_test(rows: pd.DataFrame, random: np.random.Generator) -> tuple[pd.DataFrame, pd.DataFrame]:
    shuffled = rows.sample(frac=1, random_state=random)
    return shuffled.iloc[len(rows) // 3:], shuffled.iloc[:len(rows) // 3]


def heart(folder: Path, random: np.random.Generator) -> Split:
    """A third of each hospital's patients are the test set."""
    names = "age sex cp trestbps chol fbs restecg thalach exang oldpeak slope ca thal num"
    parts = {name: train_and_test(read(folder / f"processed.{name}.data", names), random) for name in HOSPITALS}
    maps = {"num": {"0": "no", **dict.fromkeys("1234", "yes")}}
    sites = {name: train for name, (train, _) in parts.items()}
    tests = {name: test for name, (_, test) in parts.items()}
    return Split(sites, pd.concat(tests.values()), "num", sites["cleveland"], maps, site_tests=tests)


def adult(folder: Path, random: np.random.Generator) -> Split:
    """Each site has 6,000 people of its own third of the occupations. The test set is the published one."""
    names = ("age workclass fnlwgt education education-num marital-status occupation relationship race sex capital-gain capital-loss"
             " hours-per-week native-country income")
    rows = read(folder / "adult-train.csv", names).sample(frac=1, random_state=random).sort_values("occupation", kind="stable")
    sites = {name: part.sample(6000, random_state=random) for name, part in thirds(rows).items()}
    return Split(sites, read(folder / "adult-test.csv", names), "income", pd.concat(sites.values()).sample(500, random_state=random))


def concrete(folder: Path, random: np.random.Generator) -> Split:
    """A third are the test set. The sites have mostly low, medium and high cement content."""
    train, test = train_and_test(read(folder / "concrete.csv"), random)
    rank = train.iloc[:, 0].astype(float).rank(pct=True) + random.normal(0, 0.15, len(train))
    return Split(thirds(train.iloc[np.argsort(rank.to_numpy())]), test, str(train.columns[-1]), train.sample(200, random_state=random))


def by_site(rows: pd.DataFrame, site: np.ndarray, count: int, target: str, events: str) -> Split:
    """Train on so many rows, and test on all others, also those of site -1. The first site is the sample.

    The split is fixed, because the required figures belong to it. Runs differ in their noise.
    """
    is_trained = np.isin(np.arange(len(rows)), np.random.default_rng(0).permutation(np.flatnonzero(site >= 0))[:count])
    sites = {f"site-{one}": rows[is_trained & (site == one)] for one in range(site.max() + 1)}
    return Split(sites, rows[~is_trained], target, sites["site-0"], {target: {"0": "no", **dict.fromkeys(events, "yes")}})


def gusto(folder: Path, _: np.random.Generator) -> Split:
    """Four regions train on 6,000 patients, of whom 7 % die."""
    rows = read(folder / "gusto.csv.gz").drop(columns=["grpl", "grps"])
    return by_site(rows, pd.Index(["1", "3", "12", "14"]).get_indexer(pd.Index(rows.pop("regl"))), 6000, "day30", "1")


def taiwan(folder: Path, _: np.random.Generator) -> Split:
    """Three sites with mostly low, medium and high credit limits train on 7,500 customers, of whom 22 % default."""
    rows = read(folder / "taiwan.csv.gz")
    rank = rows["X1"].astype(float).rank(pct=True) + np.random.default_rng(0).normal(0, 0.2, len(rows))
    return by_site(rows, np.searchsorted([0.5, 0.8], rank.rank(pct=True).to_numpy()), 7500, "Y", "1")


def motorcycle(folder: Path, _: np.random.Generator) -> Split:
    """Four zones train on 10,000 policies, of which 1 % have a claim. Its cost would give the target away."""
    rows = read(folder / "motorcycle.csv.gz").drop(columns="skadkost")
    return by_site(rows, rows["zon"].astype(int).clip(upper=4).to_numpy() - 1, 10000, "antskad", "12")


def banking77(folder: Path, random: np.random.Generator) -> Split:
    return uneven_sites(read(folder / "train.csv"), read(folder / "test.csv"), "category", random)


def images(folder: Path, random: np.random.Generator, counts: tuple[int | None, int | None]) -> Split:
    """The paths in train/ and test/, at most so many of each class. They are divided again until each site can join."""
    train, test = (
        pd.DataFrame([(str(path), one.name) for one in sorted(folder.resolve().glob(f"{part}/*/")) for path in sorted(one.iterdir())[:count]], columns=["path", "label"])
        for part, count in zip(("train", "test"), counts)
    )
    while min(map(len, (split := uneven_sites(train, test, "label", random)).sites.values())) < max(10, len(train) // 20):
        pass
    return split


def uneven_sites(train: pd.DataFrame, test: pd.DataFrame, target: str, random: np.random.Generator) -> Split:
    """Each label's rows are spread over the sites by a Dirichlet distribution with concentration 0.5."""
    shares = {label: random.dirichlet([0.5] * 3) for label in sorted(set(train[target]))}

    def spread(rows: pd.DataFrame) -> dict[str, pd.DataFrame]:
        site = np.array([random.choice(3, p=shares[label]) for label in rows[target]])
        return {name: rows[site == index] for index, name in enumerate(THREE_SITES)}

    return Split(spread(train), test, target, site_tests=spread(test))


def medquad(folder: Path, random: np.random.Generator, each: int, characters: int) -> Split:
    """Return short answers of three web sites, each with so many for training and as many for the test."""
    files = {name: read(folder / f"medquad_{name}.csv")[["question", "answer"]].drop_duplicates("answer") for name in NIH_SITES}
    short = {name: rows[rows["answer"].str.len().between(20, characters)].sample(5 * each // 2, random_state=random) for name, rows in files.items()}
    test = pd.concat(rows.iloc[each:2 * each] for rows in short.values())
    return Split({name: rows.iloc[:each] for name, rows in short.items()}, test, "answer")
