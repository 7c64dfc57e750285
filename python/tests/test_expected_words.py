"""Checks the words that redaction teaches only if the base nearly knows them, and the consent that this needs."""

import math
import re
from dataclasses import replace
from random import Random
from types import SimpleNamespace

import pytest
import torch
from chat_bases import TEMPLATES, write_base
from sites import saved_site, write_format_3, write_format_4
from test_redaction import USUAL, examples_of, step
from test_site_migration import CHAT, JSON_TASK, WITH_KIND
from test_tenants import own_home  # noqa: F401 - a fixture
from tickets import exchange, said, site_recipe

from federated._bases.loss_mask import IGNORED, Tokens
from federated._compute.losses import label_and_continuation_losses
from federated._evaluate.scores import recipe_scores
from federated._protect.free_text import limit
from federated._read.example import Example
from federated._site.consent.changes import sharing_changes
from federated._site.consent.dry_run import DryRunTask
from federated._site.consent.offers import open_terms
from federated._site.context import context_of
from federated._site.joining.request import Approver, Request
from federated._site.joining.terms import following_workload, terms_of
from federated._site.site import Site
from federated.recipes import Examples
from federated.recipes.context import rebind
from federated.recipes.loop import train_round

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    return write_base(tmp_path_factory.mktemp("base"), TEMPLATES["turns"][0])


@pytest.fixture
def chat(base, monkeypatch):
    recipe = site_recipe(base, redact=True)
    # The tiny tokenizer has too few words to know these.
    monkeypatch.setattr(recipe.tokenizer, "get_vocab", lambda: {"Ġrash": 0, "Ġfern": 1})
    return recipe


def stored(chat, talk):
    examples = examples_of(chat, [*USUAL, talk])
    return next(one for one in (*examples.trained, *examples.held_out) if one.original[-1] == talk[-1])


def limited_words(chat, talk):
    (drawn,) = chat.redrawn([talk])
    pairs = zip(chat.sequences(drawn), drawn.limited, strict=True)
    return [chat.tokenizer.decode(ids[word.start : word.stop]).strip() for (ids, _), own in pairs for word in own]


@pytest.mark.parametrize(
    ("talk", "limited", "learned"),
    [
        (exchange("And?", "Yes today left moss"), ["today", "left"], "Yes today left<|end|>"),
        (exchange("a rash", "Yes rash"), ["rash"], "Yes rash<|end|>"),
        (exchange("And?", "Yes rash") + exchange("rash?", "Yes"), [], "Yes<|end|>Yes<|end|>"),
        ([said("system", "my parcel"), *exchange("And?", "Yes parcel")], [], "Yes<|end|>"),
        (exchange("And?", "Yes zorla") + exchange("zorla?", "Yes zorla"), [], "Yes<|end|>Yes<|end|>"),
    ],
    ids=["frequent elsewhere", "copied", "only in a later input", "only in the system message", "echoed"],
)
def test_frequent_and_copied_words_are_limited(chat, talk, limited, learned):
    example = stored(chat, talk)
    assert limited_words(chat, example) == limited and step(chat, example)[1] == learned


@pytest.mark.parametrize(
    ("talk", "word"),
    [
        (exchange("I am fern", "Yes Fern"), "fern"),
        (exchange("Fern has it", "Fern"), "fern"),
        (exchange("is it zorla", "Yes zorla"), "zorla"),
        (exchange("is it 赵钱", "Yes 赵钱"), "赵"),
        (exchange("is it ศรีสุข", "Yes ศรีสุข"), "\u0e38"),
        ([said("system", "Say rash"), *exchange("And?", "Yes rash"), *exchange("rash?", "Yes")], "rash"),
        ([said("system", "Say rash"), *exchange("And?", "Yes rash")], "rash"),
    ],
)
def test_a_copied_word_that_could_be_a_name_keeps_its_surrogate(chat, talk, word):
    assert word not in step(chat, stored(chat, talk))[0].lower()


def test_a_mark_is_limited_no_more_than_its_letter(chat):
    assert not limited_words(chat, stored(chat, exchange("is it ก \u0e38", "Yes ก \u0e38")))


def test_without_consent_no_word_is_limited(chat):
    rebind(chat, learns_expected_words=False)
    example = stored(chat, exchange("a rash", "Yes today rash"))
    seen, learned = step(chat, example)
    assert not limited_words(chat, example) and "rash" not in seen and "today" not in learned


def wordy_rows(chat, question="a rash {}"):
    """Return stored conversations of two turns, whose answers have many limited words."""
    random, words = Random(0), ["it", "left", "today", "rash"]
    rows = [exchange(question.format(n), " ".join(random.choices(words, k=3))) * 2 for n in range(4)]
    return [one for one in examples_of(chat, USUAL + rows).trained if len(one) == 4]


def scored_words(chat, talks):
    """Return the limited word of each scored token, or None."""
    scored = []
    for number, talk in enumerate(talks):
        ((_, own),), (limited,) = chat.sequences(talk), talk.limited
        word_at = {at: (number, word) for word in limited for at in word}
        scored += [word_at.get(at) for at, label in enumerate(own) if label >= 0]
    return scored


def word_costs(chat, net, talks, scored):
    nats = torch.nn.functional.cross_entropy(*chat.logits_and_labels(net, talks), reduction="none")
    return {word: nats[[word == one for one in scored]].sum().item() for word in filter(None, scored)}


def task_of(rows, **config):
    config = {"local_epochs": 1, "batch_size": 2, "learning_rate": 0.01, "seed": 0, **config}
    return DryRunTask(Examples(rows, [], {}), config)


def trained_on(chat, talks):
    """Return a model that has learned all words of these draws, as other sites or a secret's luck could teach them."""
    net, plain = chat.build(), [replace(talk, limited=()) for talk in talks]
    optimizer = torch.optim.Adam([one for one in net.parameters() if one.requires_grad], 0.02)
    for _ in range(30):
        optimizer.zero_grad()
        chat.example_losses(net, plain).sum().backward()
        optimizer.step()
    return net


@pytest.mark.parametrize("is_packed", [False, True])
def test_a_word_that_the_base_does_not_expect_teaches_only_that_the_answer_continues(chat, monkeypatch, is_packed):
    unjudged = chat.redrawn(rows := wordy_rows(chat))
    scored = scored_words(chat, unjudged)
    costs, net = word_costs(chat, chat.build(), unjudged, scored), trained_on(chat, unjudged)
    # The random base expects no word, so the limit moves to the middle of their costs.
    monkeypatch.setattr(limit, "MAX_NATS", middle := sum(costs.values()) / len(costs))
    barred, now = [word for word in costs if costs[word] > middle], word_costs(chat, net, unjudged, scored)
    assert 0 < len(barred) < len(costs) and any(now[word] < middle for word in barred)
    if not is_packed:
        monkeypatch.setattr(chat.computation, "try_packing", lambda _: None)

    chat.prepare_steps(net, task_of(rows))

    assert bool(chat.computation.runner.max_packed_length) == is_packed
    talks, trained = chat.redrawn(rows), [one for one in net.parameters() if one.requires_grad]
    total = chat.example_losses(net, talks) @ torch.tensor([float(chat.example_weight(talk)) for talk in talks])
    logits, labels = chat.logits_and_labels(net, talks)
    nats = torch.nn.functional.cross_entropy(logits, labels, reduction="none")
    torch.testing.assert_close(total, nats.sum() - sum(max(0, now[word] - middle) for word in barred))
    stops = sorted({chat.tokenizer.convert_tokens_to_ids("<|end|>"), chat.tokenizer.eos_token_id} - {None})
    stopping = logits[[scored.index(word) for word in barred]].softmax(1)[:, stops].sum(1)
    expected = nats[[word not in barred for word in scored]].sum() - (1 - stopping).log().sum()
    torch.testing.assert_close(torch.autograd.grad(total, trained), torch.autograd.grad(expected, trained))


def test_the_base_judges_only_a_rounds_rows_and_each_once(chat, monkeypatch):
    monkeypatch.setattr(limit, "MAX_NATS", math.inf)
    net, rows, passes = chat.build(), wordy_rows(chat, "Zorla Quinx has a rash {}"), []
    net.get_input_embeddings().register_forward_hook(lambda *_: passes.append(None))

    train_round(chat, net, task_of(rows, local_steps=1))
    assert sum(not any(talk.limited) for talk in chat.redrawn(rows)) == 2 < len(rows)

    train_round(chat, net, task_of(rows))
    passes.clear()
    chat.prepare_steps(net, task_of(rows))
    (before,) = chat.redrawn(rows[:1])
    # A placeholder shifts the words, and the verdicts follow them.
    chat.redactor.hide(["Zorla Quinx"])
    draws = chat.redrawn(rows)
    assert len(draws[0].tokens[0].ids) != len(before.tokens[0].ids)
    assert not passes and not any(any(talk.limited) for talk in draws)


def test_a_model_learns_how_often_answers_continue_but_not_with_which_unexpected_word():
    end, secret, other = range(3)
    # Three of four answers continue, always with one word. The model expects the end, or any other word.
    labels, logits = torch.tensor([end, secret, secret, secret]), torch.tensor([8.0, -9.0, 0.0], requires_grad=True)
    sequence = Tokens.of([other, *labels], [IGNORED, *labels])
    optimizer = torch.optim.SGD([logits], 0.2)
    for _ in range(100):
        optimizer.zero_grad()
        losses, continuations = label_and_continuation_losses(logits.expand(4, -1), labels, [end])
        words = [range(at, at + 1) for at in (2, 3, 4)]
        limit.within_limit(losses, [sequence], Example(0, [], limited=[words]), continuations).sum().backward()
        optimizer.step()
    probabilities = logits.softmax(0).tolist()
    assert probabilities[end] == pytest.approx(0.25, abs=0.01)
    assert probabilities[secret] < math.exp(-9) * probabilities[other]


@pytest.mark.parametrize("has_consent", [False, True])
def test_words_that_are_never_taught_do_not_dominate_the_held_out_loss(chat, has_consent):
    rebind(chat, learns_expected_words=has_consent)
    data = examples_of(chat, [exchange(f"Q {n}", f"Yes {'zq' * 4}{letter}") for n, letter in enumerate("abcdefghijkl")])
    net, talk = chat.build().eval(), data.held_out[0]
    with torch.no_grad():
        first, *rare, end = torch.nn.functional.cross_entropy(*chat.logits_and_labels(net, [talk]), reduction="none")
        metrics = chat.session_metrics(net, SimpleNamespace(data=replace(data, held_out=[talk])))
        # Tuning and the comparison with training alone decide by these scores.
        assert recipe_scores(chat, net, [talk]).mean_losses[0] == pytest.approx(metrics["loss"], rel=1e-5)
    assert sum(rare) > 2 * limit.MAX_NATS
    assert metrics["loss"] == pytest.approx(float(first + limit.MAX_NATS + end) / (len(rare) + 2))


def test_the_screen_states_both_shares(chat):
    note = examples_of(chat, [*USUAL, *(exchange(f"And {n}?", "today it left it Yes") for n in range(4))]).note
    certain, limited, about = map(int, re.search(r"\((\d+)% of.*up to (\d+)% more.*about (\d+)%", note).groups())
    expected = int(re.search(r"typically expects (\d+)%", note)[1])
    assert certain < about == pytest.approx(certain + limited * expected / 100, abs=1.5)
    rebind(chat, learns_expected_words=False)
    assert "expects" not in examples_of(chat, USUAL).note


@pytest.mark.parametrize("approver", Approver)
@pytest.mark.parametrize(
    ("training", "write_old_format"), [(CHAT, write_format_3), (JSON_TASK, write_format_3), (JSON_TASK, write_format_4)]
)
def test_a_joined_site_learns_expected_words_only_after_a_deliberate_consent(training, write_old_format, approver):
    folder = saved_site("north", training=training, redact=True).folder
    write_old_format(folder)
    before = Site(folder).settings
    assert not before.pending_changes and not context_of(before).learns_expected_words
    terms = terms_of(Site(folder), Request({}, {}, approver, settle=None, confirm=None))
    is_proposed = approver in (Approver.ACCEPT_CHANGES, Approver.DRY_RUN)
    assert context_of(terms).learns_expected_words == is_proposed == ("expects" in str(sharing_changes(before, terms)))
    assert "expects" in str(open_terms(before)) and "expects" not in str(open_terms(replace(before, redact=False)))


@pytest.mark.parametrize("approver", [Approver.YES, Approver.ACCEPT_CHANGES])
def test_a_site_with_labels_gets_the_offer_only_when_its_task_becomes_json(approver):
    folder = saved_site("north", training=WITH_KIND, redact=True).folder
    write_format_4(folder)
    site, request = Site(folder), Request({}, {}, approver, settle=None, confirm=None)
    assert "expects" not in str(open_terms(site.settings) + sharing_changes(site.settings, terms_of(site, request)))
    terms = terms_of(following_workload(site, {"id": 1, "training": JSON_TASK}), request)
    assert terms.learns_expected_words == (approver is Approver.ACCEPT_CHANGES) != ("expects" in str(open_terms(terms)))
