"""Measures the tokens that fed model serve generates in a second, with the prompts and HTTP included."""

import statistics
from collections.abc import Iterator
from random import Random
from typing import Any

from quality.endpoints import CHAT, clients_text, fed_endpoint
from quality.gpu.bases import Base
from quality.gpu.meters import gigabytes, used_memory
from quality.gpu.rows import prompt
from quality.gpu.tables import SERVING, Result

# The number of requests for each number of clients.
REQUESTS, QUICK_REQUESTS = {1: 4, 16: 64}, {1: 1, 16: 16}
# A random model almost never ends an answer, so the limit decides its length.
ANSWER_TOKENS, QUICK_ANSWER_TOKENS = (32, 96), (2, 6)


def measure_serving(base: Base) -> Iterator[Result]:
    random, lengths = Random(0), QUICK_ANSWER_TOKENS if base.is_tiny else ANSWER_TOKENS

    def requests(count: int) -> list[dict[str, Any]]:
        options = {"model": base.folder.name, "temperature": 0}
        return [{**options, "messages": prompt(random), "max_tokens": random.randint(*lengths)} for _ in range(count)]

    idle_memory = used_memory()
    with fed_endpoint(base.folder, CHAT) as endpoint:
        for clients, count in (QUICK_REQUESTS if base.is_tiny else REQUESTS).items():
            # Each client sends one request to warm up, because a new batch size can have a one-time cost.
            endpoint.load(requests(clients), clients)
            load = endpoint.load(requests(count), clients)
            tokens = sum(reply["usage"]["completion_tokens"] for reply in load.answers)
            figures = [f"{figure:,.0f}" for figure in (tokens / load.seconds, tokens / count, 1000 * statistics.median(load.latencies))]
            yield Result(SERVING, [f"`fed model serve`, {base.title}, {clients_text(clients)}", *figures, gigabytes(used_memory() - idle_memory)])
