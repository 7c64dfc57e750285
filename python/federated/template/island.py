"""Run the Island of one site: PGHOST=… PGDATABASE=… PGUSER=… python island.py north"""

import sys

from model import accuracy, build, load, train

import federated

site = sys.argv[1]
federated.Island(site).run("points", build(), train, samples=load(site), evaluate=accuracy)
