"""Starts a chat site for each file with the release on the PYTHONPATH, and writes what each would learn.

Usage: chat_sites.py RESULT HOME:ACTION...

An action is "join", or an option of fed join --resume. The release itself writes and reads the sites' folders. Only the
coordinator, the consent screen and the training are left out. The variable TRAINING may replace parts of the workload.
"""

import json
import os
import sys
from pathlib import Path

import federated
from federated._commands import run
from federated._site import enrollment, lifecycle, runner
from federated._site.consent import screen
from federated._site.data import SiteData
from federated._site.site import Site
from federated.recipes import new_training, recipe_of
from federated.recipes.chat import Chat

TRAINING = {**new_training("chat", max_length=300), "base": {"name": os.path.abspath("bases/chat")}}
TRAINING |= json.loads(os.environ.get("TRAINING", "{}"))


def join(file: Path, url: str) -> None:
    site = enrollment.invited_site(url, {"host_id": file.stem, "workload": "help", "training": TRAINING}, str(file))
    site.settings = lifecycle.apply_options(site.settings, {"FILE": str(file)}, {})
    site.folder.create()
    site.folder.token.write_text("token")
    (data := SiteData(site)).read()
    data.take_baseline(data.summary(0))
    site.settings = lifecycle.as_agreed(site.settings)
    lifecycle.save_consent(site)
    runner.run(data)


def start_all(action: str, url: str) -> dict[str, object]:
    found: dict[str, object] = {}

    def describe(data: SiteData) -> None:
        data.record()
        examples = data.largest.reading.examples
        found[data.site.name] = {"trained": examples.trained, "held_out": examples.held_out}

    runner.run = describe
    for file in sorted(Path("files").absolute().iterdir()):
        if action == "join":
            join(file, url)
        else:
            assert run(["join", "--resume", file.stem, action]) == 0, file
    return found


def main() -> None:
    assert federated.__file__.startswith(os.environ["PYTHONPATH"])
    screen.show = lambda *_, **__: 0.0
    lifecycle.adopt_workload = Site.obtain_base = lambda *_: None
    # All sites have the same base, and loading its tokenizer would take longer than reading a file.
    first = recipe_of(TRAINING)
    Chat.tokenizer, Chat.encoder, Chat.context_length = first.tokenizer, first.encoder, first.context_length
    results = {}
    for step in sys.argv[2:]:
        home, action = step.split(":")
        os.environ["XDG_DATA_HOME"] = os.path.abspath(home)
        results[step] = start_all(action, os.environ["COORDINATOR"])
    Path(sys.argv[1]).write_text(json.dumps(results))


if __name__ == "__main__":
    main()
