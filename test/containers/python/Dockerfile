# Stands in for the official image of this name. The context is an environment with conda-forge's Python.
FROM debian:trixie-slim
COPY . /opt/python
ENV PATH=/opt/python/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
