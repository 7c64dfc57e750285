"""Workloads, sites and models of version 0.3.0 have the option "longest", which new workloads cannot be given."""

import pytest

from federated import FederatedError
from federated._site.consent.changes import definition
from federated._workload.training import TrainingSpec
from federated.recipes import new_training, recipe_of
from federated.recipes.chat import Chat

STORED = {"base": {}, "options": {"rank": 4, "longest": 64}}


class Inheriting(Chat):
    pass


class Owning(Chat):
    options = {**Chat.options, "longest": 30}  # noqa: RUF012


@pytest.mark.parametrize("recipe", ["chat", "text"])
def test_a_stored_limit_has_its_present_name_and_needs_no_new_consent(recipe):
    old = {**STORED, "recipe": recipe}
    assert TrainingSpec.parse(old).options == {"rank": 4, "max_length": 64}
    assert definition(old) == definition({**old, "options": {"rank": 4, "max_length": 64}})
    assert definition(old) != definition({**old, "options": {"rank": 4, "max_length": 65}})
    assert old["options"] == {"rank": 4, "longest": 64}


def test_a_custom_recipe_inherits_the_limit_or_keeps_its_own_option():
    assert recipe_of({**STORED, "recipe": f"{__name__}:Inheriting"}).given["max_length"] == 64
    given = recipe_of({**new_training(f"{__name__}:Owning", longest=64), "base": {}}).given
    assert (given["longest"], given["max_length"]) == (64, Chat.options["max_length"])


@pytest.mark.parametrize("recipe", ["chat", "text", f"{__name__}:Inheriting"])
def test_a_new_workload_is_told_the_present_name(recipe):
    with pytest.raises(FederatedError, match='"longest" has been removed; use max_length'):
        new_training(recipe, longest=64)
