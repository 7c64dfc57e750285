"""Measures and frees the memory of a device."""

from __future__ import annotations

import ctypes
import gc
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import psutil

SAMPLE_SECONDS = 0.005
# No thread may free the memory of a GPU while another one captures a CUDA graph.
CAPTURE_LOCK = threading.RLock()


def is_out_of_memory(error: BaseException) -> bool:
    # Only CUDA has an exception class for this.
    phrases = ("out of memory", "can't allocate memory", "Cannot allocate memory", "CUBLAS_STATUS_ALLOC_FAILED")
    return isinstance(error, RuntimeError) and any(phrase in str(error) for phrase in phrases)


def free_memory() -> None:
    """Return the memory of unreachable tensors to the system, so that another process can use it."""
    import torch

    with CAPTURE_LOCK:
        # Models contain reference cycles.
        gc.collect()
        torch.cuda.empty_cache()
    if torch.backends.mps.is_available():
        torch.mps.empty_cache()
    # Only glibc has this function.
    with suppress(AttributeError):
        ctypes.CDLL(None).malloc_trim(0)


def resident_memory() -> int:
    """Return the bytes of RAM that this process uses."""
    return psutil.Process().memory_info().rss


@contextmanager
def recording_peak(device: str, peaks: dict[str, int], phase: str) -> Iterator[None]:
    """Store the peak memory of the block in `peaks[phase]`. Only CUDA tracks a peak, so other devices are sampled."""
    import torch

    if device == "cuda":
        torch.cuda.empty_cache()
        torch.cuda.reset_peak_memory_stats()
        yield
        peaks[phase] = torch.cuda.max_memory_reserved()
        return
    in_use = torch.mps.driver_allocated_memory if device == "mps" else resident_memory
    peaks[phase], done = in_use(), threading.Event()

    def sample() -> None:
        while not done.wait(SAMPLE_SECONDS):
            peaks[phase] = max(peaks[phase], in_use())

    (sampler := threading.Thread(target=sample, daemon=True)).start()
    try:
        yield
    finally:
        done.set()
        sampler.join()
    peaks[phase] = max(peaks[phase], in_use())
