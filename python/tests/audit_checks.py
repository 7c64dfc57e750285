"""Compares what two neighbouring sites have sent and spent with their consent screens and model cards.

Each check yields a sentence for each violation. The tables here are independent of the gate's, so that they cannot
repeat its mistakes. A field that they do not know must be the same at both sites.
"""

import hashlib
import json
import math
import re
from collections import Counter, defaultdict
from functools import cache
from urllib.parse import parse_qsl, urlsplit

import numpy as np
from opacus.accountants.analysis import rdp
from scipy.optimize import brentq
from scipy.special import ndtr

DELTA = 1e-5
RDP_ORDERS = [*np.arange(1.5, 3, 0.1), *np.arange(3, 8, 0.5), *range(8, 65)]
# Accountants differ in their orders, and cards round up.
EPSILON_TOLERANCE = 0.01
# The sums are in float32.
NORM_TOLERANCE = 0.001

# These fields are constant, random, or repeat what the coordinator has said. Content-Length follows from the body.
PROTOCOL = re.compile(
    r"header\.(Host|Authorization|Content-Length|X-Federated-(Request-Key|Update))"
    r"|invitation_authority\.place|invitation\.code|enroll_identity\.identity_pk"
    r"|\w+\.(workload|session|round|update|version)_id|heartbeat\.workload|\w+\.fed_version"
)
# Timing decides which of these a site reads, and when. For example, it downloads a model again after it was idle.
READS = re.compile(
    r"(workloads|islands|sessions?|participants)\.(select|order|offset|limit|id|name|host_id|status)"
    r"|find_version\.version|model_slice\.(slice|section|encoding)"
)
WEIGHTS = r"put_slice\.bytes|\w+_update\.digest|header\.X-Federated-Digest"
# Each table maps fields to the words with which a screen lists them.
WITHIN_EPSILON = {
    WEIGHTS: "weights",
    r"submit_evaluation\.metrics\.evaluation\.accuracy": "accuracy",
    r"submit_evaluation\.metrics\.evaluation\.num_examples": "size of the held-out set|number of evaluated examples",
}
TERMS = {
    r"accept_workload\.conditions\..*": "your limits and required protections",
    r".*\.terms\.conversations": "conversation",
    r".*\.terms\.epsilon_left": "epsilon",
    r".*\.terms\.evaluations_left": "evaluations",
}
SUMMARY = {
    r"accept_workload\.num_samples|.*\.capabilities\..*\.samples": "number of examples used",
    r".*\.capabilities\..*\.(examples|left_out)": "numbers of examples and left-out rows",
    r".*\.capabilities\..*\.labels\..*": "count of each label",
    r".*\.capabilities\..*\.missing\..*": "missing cells",
    r".*\.capabilities\..*\.(seconds_a_round|startup_seconds)": "time of a round",
    **TERMS,
}
EXACT = {
    WEIGHTS: "weights",
    r"\w+\.num_samples": "number of examples used",
    r".*\.training\.local_steps": "number of steps",
    r".*\.training\.loss": "training loss",
    r".*\.evaluation\.num_examples": "number of evaluated examples",
    r".*\.evaluation\.(token_accuracy|exact_match)": "token accuracy and exact matches",
    r".*\.evaluation\.(\w+)": r"metrics [(][^)]*\1",
    r".*\.metrics\.sums\.\d+": "sums",
}


def unit_on(screen):
    found = re.search(r"Record-level differential privacy protects (?:all rows of )?one (\w+)", screen)
    return found and found[1]


def flattened(name, value):
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from flattened(f"{name}.{key}", inner)
    else:
        yield name, json.dumps(value)


def fields_of(requests):
    """Return the set of values of each field. Order and repetitions depend on timing, which no epsilon covers."""
    fields = defaultdict(set)
    for request in requests:
        url = urlsplit(request.target)
        route = url.path.rpartition("/")[2]
        if request.headers.get("Content-Type") == "application/octet-stream":
            body = {"bytes": hashlib.sha256(request.body).hexdigest()}
        else:
            body = json.loads(request.body or "{}")
        arguments = dict(parse_qsl(url.query)) | body
        for name, value in (*flattened(route, arguments), *flattened("header", request.headers)):
            if not PROTOCOL.fullmatch(name) and not READS.fullmatch(name):
                fields[name].add(value)
    return fields


def is_listed(field, table, screen):
    sent = " ".join(re.findall(r"^ *(?:Sent [^:]*|Also sent): (.*)", screen, re.MULTILINE))
    matches = ((re.fullmatch(pattern, field), words) for pattern, words in table.items())
    return next((bool(re.search(match.expand(words), sent)) for match, words in matches if match), False)


def unlisted_differences(first, second, table, sites):
    for name in sorted(first.keys() | second.keys()):
        if first[name] != second[name] and not all(is_listed(name, table, site.screen) for site in sites):
            yield f"{name} is {sorted(first[name])} or {sorted(second[name])}, which the screen does not cover"


def results_of(session):
    """Return the fields of a session's requests, without those that a site repeats while it is idle."""
    idle = re.compile(r"/rpc/(next_task|report_trust|session)|/(?!rpc/)")
    return fields_of(one for one in session.requests if not idle.match(one.target) and one.body != b"{}")


def check_messages(site, neighbour):
    sites = site, neighbour
    sent = [fields_of(one.requests) for one in sites]
    has_exact_session = any(session.version and not session.first_step for session in site.sessions)
    yield from unlisted_differences(*sent, SUMMARY | (EXACT if has_exact_session else WITHIN_EPSILON), sites)
    for name in sent[0]:
        if re.fullmatch("|".join(TERMS), name) and sent[0][name] and not is_listed(name, TERMS, site.screen):
            yield f"{name} is sent, but the screen does not list it"
    for pair in zip(site.sessions, neighbour.sessions, strict=True):
        if not all(session.first_step for session in pair):
            continue
        # An exact figure breaks the epsilon of this session, even if the screen lists it for other sessions.
        results = list(map(results_of, pair))
        yield from unlisted_differences(*results, WITHIN_EPSILON, sites)
        sizes = [int(size) for one in results for size in one["submit_evaluation.metrics.evaluation.num_examples"]]
        if sizes and max(sizes) - min(sizes) > 1:
            yield f"the noisy sizes of the held-out set are {sizes}"


def distances(site, neighbour):
    """Yield the distance of the first noisy sums, for each session that starts from the same weights at both sites.

    It is measured in the clip norm that the ledger has paid for: the noise that was drawn over the charged multiplier.
    """
    multipliers = {charge["session_id"]: charge["noise_multiplier"] for charge in site.charges()}
    for own, other in zip(site.sessions, neighbour.sessions, strict=True):
        if own.first_step and other.first_step and not own.parent:
            assert own.first_step["deviations"] == other.first_step["deviations"], "the noise depends on the data"
            clip_norm = min(own.first_step["deviations"]) / multipliers[own.id]
            yield float((own.first_step["sum"] - other.first_step["sum"]).norm()) / clip_norm


def check_sums(site, neighbour, unit):
    for distance in distances(site, neighbour):
        if not distance <= 1 + NORM_TOLERANCE:
            yield f"one more {unit} moves the first step's sum by {distance:.3f} clip norms"
    # Small or opposed gradients can hide further units in the sum, and held-out units are not in it.
    for own, other in zip(site.sessions, neighbour.sessions, strict=True):
        if own.first_step and other.first_step:
            before, after = Counter(own.first_step["units"]), Counter(other.first_step["units"])
            added, changed = after.total() - before.total(), (before - after).total()
            if added > 1 or changed:
                yield f"one more {unit} adds {added} units, and changes {changed} others"


@cache
def rdp_of(sampling_rate, noise_multiplier, steps):
    return rdp.compute_rdp(q=sampling_rate, noise_multiplier=noise_multiplier, steps=steps, orders=RDP_ORDERS)


def record_epsilon(charges):
    total = sum(rdp_of(one["sampling_rate"], one["noise_multiplier"], one["steps"]) for one in charges)
    return float(rdp.get_privacy_spent(orders=RDP_ORDERS, rdp=total, delta=DELTA)[0])


def composed_epsilon(ledger, delta):
    """Return the exact epsilon of unsampled Gaussian mechanisms, each of which is given by its epsilon and delta."""

    def excess(mu, epsilon, delta):
        return ndtr(mu / 2 - epsilon / mu) - math.exp(epsilon) * ndtr(-mu / 2 - epsilon / mu) - delta

    mu = math.hypot(*(brentq(excess, 1e-3, 100, (one["epsilon"], one["delta"])) for one in ledger))
    return brentq(lambda epsilon: excess(mu, epsilon, delta), 0, 100)


def check_ledgers(site, cap):
    charges = site.charges()
    for session in site.sessions:
        rounds = sum(charge["session_id"] == session.id for charge in charges)
        updates = len(results_of(session)["commit_update.digest"]) if session.first_step else 0
        if rounds != updates:
            yield f"{updates} noisy updates were sent, but {rounds} were charged"
    own = site.charges("session-ledgers/*.jsonl")
    if own and not math.isclose(record_epsilon(own), record_epsilon(charges)):
        yield f"the Island's ledger has epsilon {record_epsilon(own)}, and the shared one {record_epsilon(charges)}"
    if charges and (spent := record_epsilon(charges)) > cap * (1 + EPSILON_TOLERANCE):
        yield f"the site has spent epsilon {spent:.2f} on data whose cap is {cap}"


def epsilon_range(site, session, delta, has_workload_epsilon):
    """Return the lowest and the highest epsilon that the ledgers allow for a session's result, or None without one."""
    covered = site.sessions[: site.sessions.index(session) + 1] if has_workload_epsilon else session.lineage
    if all(one.first_step for one in covered):
        ids = {one.id for one in covered}
        epsilon = record_epsilon([charge for charge in site.charges() if charge["session_id"] in ids])
        return epsilon, epsilon
    if all(one.config.get("dp_mode") in ("central", "local") for one in covered):
        ledger = [one.spent for one in covered]
        return composed_epsilon(ledger, delta), sum(one["epsilon"] for one in ledger)
    return None


def check_card(site, session, unit, has_workload_epsilon):
    opening = session.card.partition("## Privacy")[2].strip().partition("\n")[0].replace("\\", "")
    sentence, card = opening.partition(". ")[0], f"the card of version {session.version}"
    claim = re.search(r"epsilon = ([\d.]+), delta = ([\d.e-]+\d)", sentence)
    epsilon, delta = map(float, claim.groups()) if claim else (None, DELTA)
    allowed = epsilon_range(site, session, delta, has_workload_epsilon)
    if not is_within(epsilon, allowed):
        yield f"{card} states epsilon {epsilon}, but the ledgers give {allowed}: {sentence}"
    if claim and session.first_step and not re.search(rf"\b{unit}\b", sentence):
        yield f"the site protects one {unit}, but {card} says: {sentence}"
    if not session.guarantee:
        yield "the provenance has no guarantee"
        return
    if not is_within(session.guarantee["epsilon"], allowed):
        yield f"the ledgers give version {session.version} epsilon {allowed}, but it has {session.guarantee}"
    if not opening.startswith(session.guarantee["statement"]):
        yield f"{card} does not open with its guarantee: {opening}"


def is_within(epsilon, allowed):
    if epsilon is None or allowed is None:
        return epsilon is allowed
    return allowed[0] * (1 - EPSILON_TOLERANCE) <= epsilon <= allowed[1] * (1 + EPSILON_TOLERANCE)
