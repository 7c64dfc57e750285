"""Fits the recipe regression through the real server, and compares it with statsmodels on the pooled rows."""

import tempfile
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import statsmodels.api as sm
from federated import Server
from federated._island.models import adapt
from federated._local.simulate_api.federation import Federation
from federated._local.simulate_api.sites import SimulatedSite
from federated._site import dataset
from federated._site.model.loading import load_folder
from federated.recipes import recipe_of
from federated.recipes.context import rebind
from federated.recipes.regression.draft import draft
from federated.recipes.table.draft import Wishes
from scipy.optimize import root

from quality.tables import Scores

FILES = [f"{name}.csv.gz" for name in ("gusto", "motorcycle", "houses", "brca", "brca-split")]
SOURCE = "GUSTO-I, Wasa motorcycle policies, King County house sales and FLamby's Fed-TCGA-BRCA"
ERRORS = ("estimates, in 0.001 SE", "standard errors, in 0.001 SE")


def fitted(rows: pd.DataFrame, options: dict[str, Any]) -> Iterator[tuple[str, Any, int]]:
    """Yield the predictor and its rounds, plain and with secure aggregation. The index of `rows` names the sites."""
    federation = Federation([f"site-{site}" for site in rows.index.unique()])
    try:
        with tempfile.TemporaryDirectory() as folder:
            server, file, sites = Server(federation.creator(secure=True)), Path(folder, "rows.csv"), []
            rows.to_csv(file, index=False)
            recipe = recipe_of(server.create("fit", "regression", **draft(file, Wishes(options["target"]), options, {}).options).training)
            rebind(recipe, small_cells=(0, 0))
            for site, own in rows.groupby(level=0):
                own.to_csv(file, index=False)
                sites.append(SimulatedSite(nullcontext(), f"site-{site}", adapt(recipe.build()), recipe.train, None, dataset.load(recipe, file, {})[1]))
            federation.start("fit", sites, apart=False)
            for way, is_masked in (("plain", False), ("secure", True)):
                run = server.start("fit", 12, min_participants=len(sites), secure_aggregation=is_masked)
                run._inner.watch(False, federation.check)
                yield way, load_folder(run.last().save(Path(folder, way), "merged")), run.document["current_round"]
    finally:
        federation.stop()
        federation.cluster.close()


def design(rows: pd.DataFrame, terms: list[str]) -> Any:
    """Build the design matrix from the names of the terms alone."""
    rows, parts = rows.assign(intercept=1), (term.partition(": ") for term in terms)
    return np.column_stack([rows[name].astype(str) == pair.split(" vs ")[0] if pair else rows[name] for name, _, pair in parts]).astype(float)


def pooled_model(rows: pd.DataFrame, x: Any, options: dict[str, Any]) -> Any:
    y = rows[options["target"]].to_numpy(float)
    if "time" in options:
        return sm.PHReg(rows[options["time"]].to_numpy(), x, y, strata=rows.index.to_numpy(), ties="efron")
    if "exposure" in options:
        return sm.GLM(y, x, sm.families.Poisson(), exposure=rows[options["exposure"]].to_numpy())
    return sm.GLM(y, x, sm.families.Binomial()) if y.max() == 1 else sm.OLS(y, x)


def compared(name: str, rows: pd.DataFrame, **options: Any) -> Iterator[tuple[str, dict[str, float]]]:
    fits, rows = fitted(rows, options), rows.dropna()
    for way, model, rounds in fits:
        ours = model.coefficients().frame()
        rank = np.linalg.matrix_rank(design(rows, ours["term"]))
        ours = ours[ours["note"] != "aliased"]
        if rank != len(ours) or not model.summary()["converged"]:
            raise RuntimeError(f"{name} has rank {rank}, but its fit is\n{model.coefficients()}")
        pooled = pooled_model(rows, design(rows, ours["term"]), options).fit(tol=1e-12)
        pairs = zip(ERRORS, (ours["estimate"] - pooled.params, ours["std_error"] - pooled.bse), strict=True)
        errors = {what: 1000 * float((difference / pooled.bse).abs().max(skipna=False)) for what, difference in pairs}
        yield f"{name}, {way}", {"rows": model.summary()["rows"], "terms": len(ours), "rounds": rounds, **errors}


def flamby(train: pd.DataFrame, test: pd.DataFrame) -> Iterator[tuple[str, dict[str, float]]]:
    def concordance(risks: Any) -> float:
        time, died = test["T"].to_numpy(), test["E"].to_numpy(bool)
        pairs = died[:, None] & ((time[:, None] < time) | ((time[:, None] == time) & ~died))
        return float((np.sign(risks[:, None] - risks)[pairs].mean() + 1) / 2)

    options = {"target": "E", "time": "T", "ridge": 1}
    for way, model, rounds in fitted(train, options):
        terms, scales = map(list, zip(*model.training["options"]["design"]["terms"], strict=True))
        pooled = pooled_model(train, design(train, terms) / scales, options)
        best = root(lambda beta, score=pooled.score: score(beta) - beta, np.zeros(len(terms))).x
        ours = concordance(np.array([row[model.target] for row in model.predict(test.to_dict("records"))]))
        yield f"FLamby, {way}", {"rounds": rounds, "concordance": ours, "pooled": concordance(design(test, terms) / scales @ best)}


def measure_regression(folder: Path) -> Scores:
    gusto, motorcycle, houses, brca, split = (pd.read_csv(folder / file) for file in FILES)
    brca = brca.merge(split, on="pid").astype({"E": int})
    brca = brca.set_index(brca.pop("fold2").str[-1]).drop(columns="pid")
    is_test = brca.pop("fold") == "test"
    # One of these sites has more than 10,000 rows.
    houses = houses.set_index(np.digitize(houses["lat"], [47.35, 47.45, 47.7])).drop(columns=["id", "date"])
    return dict([
        *compared("GUSTO", gusto.set_index("regl").drop(columns=["grpl", "grps", "tpa"]), target="day30"),
        *compared("motorcycle", motorcycle[motorcycle["duration"] > 0].set_index("zon").drop(columns="skadkost"), target="antskad", exposure="duration"),
        *compared("houses", houses, target="price"),
        *compared("TCGA-BRCA", brca.filter(regex="^(age|ajcc_pathologic_stage|treatment|race_b|E$|T$)"), target="E", time="T"),
        *flamby(brca[~is_test], brca[is_test]),
    ])


def regression_requirements(scores: Scores) -> Iterator[tuple[str, float, float]]:
    for name, own in scores.items():
        yield f"{name}: rounds left of 12", 12 - own["rounds"], 0
        yield from ((f"{name}: margin of the {what}", 1 - own[what], 0) for what in ERRORS if what in own)
        if "pooled" in own:
            yield f"{name}: margin of the concordance to 0.005 from pooled", 0.005 - abs(own["concordance"] - own["pooled"]), 0
