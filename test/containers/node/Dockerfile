# Stands in for the official image of this name. The context is an environment with conda-forge's Node.js.
FROM debian:trixie-slim
COPY . /opt/node
ENV PATH=/opt/node/bin:/usr/sbin:/usr/bin:/sbin:/bin
