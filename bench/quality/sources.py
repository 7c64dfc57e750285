"""Where the public data sets come from. As a program it prints that, and needs no library."""

HOSPITALS = ("cleveland", "hungarian", "switzerland", "va")
NIH_SITES = ("ghr", "ninds", "senior")

# The files of each folder, and who publishes them. All are licensed under CC BY 4.0.
SOURCES = {
    "heart": ([f"processed.{name}.data" for name in HOSPITALS],
              "Heart Disease: Janosi, Steinbrunn, Pfisterer and Detrano 1988, UCI Machine Learning Repository"),
    "adult": (["adult-train.csv", "adult-test.csv"],
              "Adult (adult.data, and adult.test without its first line): Becker and Kohavi 1996, UCI Machine Learning Repository"),
    "concrete": (["concrete.csv"],
                 "Concrete Compressive Strength, as CSV with the columns cement first and strength last: Yeh 1998, UCI Machine Learning Repository"),
    "banking77": (["train.csv", "test.csv"], "Banking77: Casanueva et al. 2020, PolyAI-LDN/task-specific-datasets on GitHub"),
    "blood-cells": (["train", "test"], "Peripheral blood cells, 100 and 50 images of each of 8 classes in a folder for each: Acevedo et al. 2020,"
                    " Mendeley Data, doi:10.17632/snkd93bnjr.1"),
    "medquad": ([f"medquad_{name}.csv" for name in NIH_SITES],
                "MedQuAD, as CSV with the columns question and answer: Ben Abacha and Demner-Fushman 2019, abachaa/MedQuAD on GitHub"),
}


if __name__ == "__main__":
    print("The benchmark quality needs --data DIR, with any of these folders. Their publishers license them under CC BY 4.0:")
    for name, (files, source) in SOURCES.items():
        print(f"\n  DIR/{name}/: {', '.join(files)}\n    {source}")
