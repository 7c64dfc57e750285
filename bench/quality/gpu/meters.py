"""Reads the time and the GPU's memory. Without a GPU, the memory is 0."""

import time

import torch


def clock() -> float:
    """Return the time in seconds, once the GPU has finished its queued work."""
    if torch.cuda.is_available():
        torch.cuda.synchronize()
    return time.perf_counter()


def peak_memory() -> int:
    """Return the most bytes that this process has reserved."""
    return torch.cuda.max_memory_reserved() if torch.cuda.is_available() else 0


def used_memory() -> int:
    """Return the bytes that all processes hold now, with their CUDA contexts."""
    if not torch.cuda.is_available():
        return 0
    free, total = torch.cuda.mem_get_info()
    return int(total - free)


def gigabytes(size: int) -> str:
    return f"{size / 1e9:.1f}" if size else ""
