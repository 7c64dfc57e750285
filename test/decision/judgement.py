"""These checks hold for the box that shows a result: its parts agree with each other and with the model."""

import re

HEADLINES = {
    "better": r"(is|appears) better than",
    "worse": r"(is|appears) worse than",
    "about_the_same": r"about the same",
    "inconclusive": r"not clearly|too few rows",
    "not_judged": r"has a (lower|higher)",
    "no_better": r"no better",
    "selected": r"was the best",
    "not_converged": r"not converged",
    "not_evaluated": r"not evaluated",
    "not_compared": r"is ready|was validated|was tested",
}
# Up to this change, the driver's losses can be about the same.
NEGLIGIBLE = 20


def check_judgement(outcome, session, model):
    """Check the judgement of a session's result, and return its code."""
    judgement = outcome["judgement"]
    try:
        assert outcome["headline"] == judgement["headline"], "The outcome has another headline."
        assert judgement.get("test_verdict") == session.result.test_verdict(), f"Wrong for {session.result.test}."
        if "test_verdict" in judgement:
            check_test_words(judgement)
        else:
            check_words(outcome, judgement)
        check_caveat(outcome, judgement, session, model)
        if judgement.get("against") == "base":
            check_change(judgement, session, model)
    except AssertionError as error:
        raise AssertionError(f"{error} {judgement}") from None
    return judgement["code"]


def check_words(outcome, judgement):
    code, figure = judgement["code"], judgement.get("figure", {})
    matches = [name for name, pattern in HEADLINES.items() if re.search(pattern, judgement["headline"])]
    assert matches == [code], "The headline denies the code."
    others = figure.get("text", "") + judgement.get("caveat", {}).get("text", "")
    assert not re.search("better|worse|the same as", others), "The box has a second verdict."
    assert not re.search("is (better|worse)", outcome["reason"]), "The reason has a second verdict."
    assert code != "not_evaluated" or not figure, "A version that was not evaluated has a figure."
    if code in ("better", "worse"):
        assert outcome["verdict"] == code, "The judgement denies the verdict."
        must_rise = (code == "better") == (judgement["test"] == "score")
        assert not re.search("fell|stayed" if must_rise else "rose|stayed", figure["text"]), "Wrong figure."
    assert judgement["tone"] != "good" or code == "better", "Only a gain is good."
    assert judgement["tone"] == "warn" or code not in ("worse", "no_better", "not_converged"), "A loss must warn."


def check_test_words(judgement):
    verdict, headline = judgement["test_verdict"], judgement["headline"]
    assert re.match(rf"Version \d+ (is|appears) {verdict} than .* on the creator's test", headline), "Wrong headline."
    assert "creator's test" in judgement.get("creator_test", judgement.get("figure"))["text"], "The figure is missing."
    assert verdict == "better" or judgement["tone"] == "warn", "A loss must warn."
    assert "routine" not in judgement, "A clear change is not routine."


def check_ending(ending, judgement, session, model):
    """Check that the first command follows the verdict."""
    result = session.result
    first, *others = (step["command"].split() for step in ending["next_steps"])
    if session.plan.result == "rebounds":
        assert "--record" not in first and "export" not in first, f"A diverged result is offered: {ending}"
    elif "worse" in (judgement["code"], result.test_verdict()) or session.code == "worse_at_most_sites":
        assert all("export" not in command for command in (first, *others)), f"A loss is exported: {ending}"
        rollbacks = [int(command[-1]) for command in (first, *others) if "rollback" in command]
        expected = [result.predecessor.number] if result is model.current else []
        assert rollbacks == expected, f"Wrong way back: {ending}"
    elif result.test_verdict() == "better" and result.predecessor is model.current:
        assert first[2::2] == ["rollback", str(result.number)], f"A gain is not put into use: {ending}"
    elif "--record" in first:
        # Without a number, a test compares with the untrained model at most.
        named = re.search(r"--compare (\d+)", " ".join(first))
        rival = int(named[1]) if named else 1
        assert rival == result.predecessor.number, f"Wrong rival: {ending}"


def check_caveat(outcome, judgement, session, model):
    is_refused = judgement.get("caveat", {}).get("code") == outcome["code"]
    if session.result is model.current:
        assert not is_refused, "The caveat denies that the version is current."
    elif not outcome["became_current"] and not session.result.was_current:
        assert is_refused, "The caveat omits that the version did not become current."


def check_change(judgement, session, model):
    if verdict := session.score_verdict():
        actual = judgement["code"], judgement["test"], judgement["score"]["compared_version"]
        assert actual == (verdict, "score", session.rival.number), "The score must give the verdict."
        return
    change = model.reported_loss(session) - session.base.loss
    direction = "lower" if change < 0 else "higher"
    if session.plan.has_few_rows or model.is_private:
        allowed = ["inconclusive"]
    elif not change:
        allowed = ["about_the_same"]
    else:
        # The honest Islands report equal changes, which measure no variance.
        allowed = ["not_judged"] if abs(change) >= NEGLIGIBLE else ["not_judged", "about_the_same"]
    if judgement["code"] == "not_judged" and "test_verdict" not in judgement:
        assert direction in judgement["headline"], "The headline has the wrong sign."
    assert judgement["code"] in allowed, f"A change of {change} must be one of {allowed}."
