#!/usr/bin/env python3
"""Write a file for each of the six regions of FLamby's Fed-TCGA-BRCA, as docs/examples/regression.md uses them."""

import argparse
from pathlib import Path

import pandas as pd

REGIONS = ("northeast", "south", "west", "midwest", "europe", "canada")
INDICATORS = {
    "treated": "treatment_or_therapy_yes",
    "prior_cancer": "prior_malignancy_yes",
    "lobular": "morphology_8520/3",
}
STAGES = {"I": ("i", "ia"), "II": ("iia", "iib"), "III": ("iiia", "iiic")}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("patients", type=Path, help="FLamby's brca.csv")
    parser.add_argument("split", type=Path, help="FLamby's train_test_split.csv, which has the regions")
    args = parser.parse_args()
    source = pd.read_csv(args.patients).merge(pd.read_csv(args.split), on="pid")
    rows = pd.DataFrame({"age": source["age_at_index"], "stage": "other", "days": source["T"].astype(int)})
    for stage, parts in STAGES.items():
        rows.loc[source[[f"tumor_stage_stage {part}" for part in parts]].any(axis=1), "stage"] = stage
    for name, column in {**INDICATORS, "died": "E"}.items():
        rows[name] = source[column].map({0: "no", 1: "yes"})
    for number, region in enumerate(REGIONS):
        rows[source["fold2"].str.endswith(str(number))].to_csv(f"{region}.csv", index=False)


if __name__ == "__main__":
    main()
