# An Island: fed, and Python with numpy for trainers. Put your trainer's packages into an image that begins with this one.
FROM debian:trixie-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends build-essential pkg-config \
    libpq-dev libcurl4-openssl-dev libjansson-dev libssl-dev libunistring-dev
COPY . /src
RUN make -C /src/client install BINDIR=/install

FROM python:3.15-slim-trixie
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates \
    libpq5 libcurl4 libjansson4 '^libunistring[0-9]$' \
    && rm -rf /var/lib/apt/lists/* \
    && python3 -m pip install --no-cache-dir --root-user-action=ignore numpy \
    && useradd --create-home --home-dir /var/lib/federated-island federated-island
COPY --from=build /install/fed /usr/local/bin/fed
USER federated-island
WORKDIR /var/lib/federated-island
VOLUME /var/lib/federated-island
ENTRYPOINT ["fed"]
CMD ["island", "run", "--help"]
