"""Hands a new Python process over to fork_server.py if its program would import PyTorch.

The tests' environments run this file when the interpreter starts (FEDERATED_STARTUP), so it also covers the processes
that the product starts. The process stays as a proxy: it forwards signals to the fork, and exits as the fork does.
"""

import marshal
import os
import re
import signal
import socket
import sys

# The other commands of fed do not import PyTorch, and so always start cold. These do in the tests that are marked cold.
TORCH_COMMANDS = {"join", "ask", "create", "keep", "install-model", "export", "simulate"}
FORWARDED_SIGNALS = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2)


def namespaces():
    return [os.readlink(f"/proc/self/ns/{kind}") for kind in ("mnt", "net", "pid")]


def request_fork(address, arguments, env, cwd, descriptors):
    """Ask for `python ARGUMENT...`, where `descriptors` maps each of its file descriptors to one of this process.

    Return the connection and the process ID, which is 0 if the server refuses. The fork is killed when the connection
    closes. The server's next message is its exit code, as subprocess reports it.
    """
    umask = os.umask(0)
    os.umask(umask)
    request = {
        "arguments": arguments,
        "env": env,
        "cwd": cwd,
        "umask": umask,
        "numbers": list(descriptors),
        "ignored": [int(number) for number in FORWARDED_SIGNALS if signal.getsignal(number) == signal.SIG_IGN],
        "identity": [os.getuid(), sys.executable, *namespaces()],
    }
    server = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    server.connect(address)
    socket.send_fds(server, [marshal.dumps(request)], list(descriptors.values()))
    return server, int(server.recv(16))


def imports_torch(arguments):
    """Guess whether `python ARGUMENT...` imports PyTorch. A wrong guess costs only time."""
    if arguments[:1] in (["-m"], ["-c"]):
        program, words = arguments[1], arguments[2:]
    elif arguments and os.path.isfile(arguments[0]):
        with open(arguments[0], errors="replace") as script:
            program, words = script.read(), arguments[1:]
    else:
        return False
    # Such a program may test which libraries are imported.
    if "sys.modules" in program:
        return False
    if re.search(r"federated\._?commands", program):
        return not TORCH_COMMANDS.isdisjoint(words[:2]) and "--help" not in words
    return re.search(r"^federated\..*\.tune$|\b(import|from) (torch|transformers)\b", program) is not None


def inherited_descriptors():
    numbers = map(int, os.listdir("/proc/self/fd"))
    # The descriptor of the listing is closed by now.
    return {one: one for one in numbers if os.path.lexists(f"/proc/self/fd/{one}") and os.get_inheritable(one)}


def exit_with(code):
    if code < 0:
        if code != -signal.SIGKILL:
            signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    os._exit(code)


def hand_over(address):
    """Return only if this process has to run its program itself."""
    descriptors = inherited_descriptors()
    # A signal that arrives before the fork exists must still reach it.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, FORWARDED_SIGNALS)
    server, pid = request_fork(address, sys.orig_argv[1:], dict(os.environ), os.getcwd(), descriptors)
    if pid:
        for number in FORWARDED_SIGNALS:
            signal.signal(number, lambda number, _frame: server.send(bytes([number])))
    signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    if not pid:
        server.close()
        return
    for number in descriptors:
        os.close(number)
    exit_with(int(server.recv(16) or 1))


if __name__ == "__main__":
    address = os.environ.get("FEDERATED_FORK_SERVER", "")
    # A fork could not share the terminal.
    if os.access(address, os.W_OK) and not os.isatty(0) and imports_torch(sys.orig_argv[1:]):
        hand_over(address)
