"""Where the public data sets come from. As a program it prints that, and needs no library."""

HOSPITALS = ("cleveland", "hungarian", "switzerland", "va")
NIH_SITES = ("ghr", "ninds", "senior")

# The data sets whose folder has another name.
FOLDERS = dict.fromkeys(("gusto", "taiwan", "motorcycle"), "tables")
# The files of each data set, and who publishes them.
SOURCES = {
    "heart": ([f"processed.{name}.data" for name in HOSPITALS],
              "Heart Disease: Janosi, Steinbrunn, Pfisterer and Detrano 1988, UCI Machine Learning Repository"),
    "adult": (["adult-train.csv", "adult-test.csv"],
              "Adult (adult.data, and adult.test without its first line): Becker and Kohavi 1996, UCI Machine Learning Repository"),
    "concrete": (["concrete.csv"],
                 "Concrete Compressive Strength, as CSV with the columns cement first and strength last: Yeh 1998, UCI Machine Learning Repository"),
    "gusto": (["gusto.csv.gz"], "GUSTO-I, regions 1, 3, 6, 12, 13, 14 and 16: The GUSTO Investigators 1993, R package predtools"
              " (GPL; no license is stated for the data)"),
    "taiwan": (["taiwan.csv.gz"], "Default of Credit Card Clients, 20,000 random rows: Yeh and Lien 2009, UCI Machine Learning Repository"),
    "motorcycle": (["motorcycle.csv.gz"], "Wasa motorcycle policies, 20,000 random rows: Ohlsson and Johansson 2010, R package insuranceData (GPL-2)"),
    "banking77": (["train.csv", "test.csv"], "Banking77: Casanueva et al. 2020, PolyAI-LDN/task-specific-datasets on GitHub"),
    "blood-cells": (["train", "test"], "Peripheral blood cells, 100 and 50 images of each of 8 classes in a folder for each: Acevedo et al. 2020,"
                    " Mendeley Data, doi:10.17632/snkd93bnjr.1"),
    "cuad": (["cuad.jsonl.xz"], "CUAD v1, the 364 contracts of at most 60,000 characters, with name, text and the 33 Yes/No answers:"
             " Hendrycks, Burns, Chen and Ball 2021, The Atticus Project"),
    "medquad": ([f"medquad_{name}.csv" for name in NIH_SITES],
                "MedQuAD, as CSV with the columns question and answer: Ben Abacha and Demner-Fushman 2019, abachaa/MedQuAD on GitHub"),
}


if __name__ == "__main__":
    print("The benchmark quality needs --data DIR, with any of these folders. The license is CC BY 4.0 unless another is named:")
    print("bench/prepare makes them from the publishers' files.")
    for name, (files, source) in SOURCES.items():
        print(f"\n  DIR/{FOLDERS.get(name, name)}/: {', '.join(files)}\n    {source}")
