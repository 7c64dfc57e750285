"""The columns of a DataFrame from predict() depend on the model and the arguments, and never on the rows."""

import pandas as pd
import pytest
import test_image
import test_text
from support.answering import completion, prescribe, save_model
from table_models import ROW, TARGETS, saved_model
from test_documents import ngram_recipe
from test_regression import fit, options_of, patients, read  # noqa: F401

import federated
from federated._island.models import adapt
from federated._use.exports.formats import open_folder
from federated._use.predictors.loading import classifier_of, table_predictor
from federated._use.predictors.text import NgramPredictor
from federated._workload.declaration import JSON, LABEL, TEXT
from federated.recipes import new_training
from federated.recipes.regression.state import TENSOR

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
CLASSES = [f"p({label})" for label in test_text.LABELS]


def assert_columns(model, answered, refused, expected, **arguments):
    """Predict all rows, each row alone, and no row."""
    frame = pd.DataFrame([*answered, refused]).rename(index=lambda number: f"row {number}")
    for batch in (frame, *(frame.loc[[name]] for name in frame.index), frame[:0]):
        result = model.predict(batch, **arguments)
        assert list(result) == expected and result.index.equals(batch.index)
        assert list(result[model.target].isna()) == list(batch.index == frame.index[-1])


@pytest.fixture
def chat(tmp_path, monkeypatch):
    prescribe(monkeypatch, lambda number: completion(["none", '{"town": "Avon"}'][number], 0.7))
    return lambda kind: federated.load(save_model(tmp_path / "m", kind))


@pytest.mark.parametrize("is_asked", [False, True])
@pytest.mark.parametrize("kind", [None, TEXT, JSON, LABEL])
def test_chat(chat, kind, is_asked):
    expected = ["out", "note", "probability"] if is_asked or kind in (JSON, LABEL) else ["out", "note"]
    assert_columns(chat(kind), [{"text": "Q0"}, {"text": "Q1"}], {"text": None}, expected, probability=is_asked)


def test_a_list_keeps_the_probability_of_json_and_gets_the_others_on_request(chat):
    model, texts = chat(None), ["Q0", "Q1", ""]
    assert [row["probability"] for row in model.predict(texts)] == [None, 0.7, None]
    assert [row["probability"] for row in model.predict(texts, probability=True)] == [0.7, 0.7, None]
    assert list(model.predict(pd.DataFrame({"text": ["Q0"]}), probability=True)["probability"]) == [0.7]


def test_chat_without_a_task(chat, tmp_path):
    chat(None)
    (tmp_path / "m/recipe.json").unlink()
    rows = [{"question": "Q0"}, {"question": "Q1"}]
    assert_columns(federated.load(tmp_path / "m"), rows, {"question": "z" * 700}, ["answer", "note"])


@pytest.mark.parametrize(("target", "classes"), [("binary", ["p(no)", "p(yes)"]), ("number", [])])
def test_table(tmp_path, target, classes):
    model = federated.load(saved_model(tmp_path, TARGETS[target]))
    assert_columns(model, [ROW], {**ROW, "age": 9000}, ["y", *classes, "note"])


def test_a_target_named_note_keeps_its_prediction(tmp_path):
    file = saved_model(tmp_path, TARGETS["number"]) / "recipe.json"
    file.write_text(file.read_text().replace('"y"', '"note"'))
    assert_columns(federated.load(tmp_path), [ROW], {**ROW, "age": 9000}, ["note", "model_note"])


def test_regression(fit):  # noqa: F811
    model = table_predictor(new_training("regression", **options_of("linear")))
    model.weights = {TENSOR: fit(patients(), options_of("linear"))["tensor"]}
    model.saved_formula = model.fold(model.weights)
    assert_columns(model, [{"age": 55, "stage": "a"}], {"age": 55, "stage": "z"}, ["cost", "note"])


def test_word_counts(tmp_path):
    recipe = ngram_recipe(labels=test_text.LABELS)
    adapt(recipe.build()).save(file := tmp_path / "model.safetensors")
    model = NgramPredictor(recipe.training, file)
    assert_columns(model, [{"text": "cough"}], {"text": None}, ["label", *CLASSES, "note"])


def exported(recipe, folder):
    return classifier_of(recipe.training, *open_folder(test_text.exported(recipe, recipe.build(), folder, "merged")))


def test_encoder(tmp_path):
    model = exported(test_text.recipe_on(test_text.write_base(tmp_path / "base", "bert")), tmp_path)
    assert_columns(model, [{"text": "cough"}], {"text": None}, ["label", *CLASSES, "note"])


def test_images(tmp_path):
    model = exported(test_image.recipe_on(test_image.write_base(tmp_path / "base", "dinov2")), tmp_path)
    image = next(test_image.write_images(tmp_path / "new", 1).rglob("*.png"))
    expected = ["path", "label", *(f"p({name})" for name in model.class_names), "note"]
    assert_columns(model, [{"path": str(image)}], {"path": str(tmp_path / "absent.png")}, expected)
