# The coordinator: the official postgres image and the extension. Variables, volumes and start scripts are that image's.
ARG POSTGRES=17-bookworm

FROM postgres:${POSTGRES} AS build
RUN apt-get update && apt-get install -y --no-install-recommends build-essential pkg-config \
    "postgresql-server-dev-$PG_MAJOR" libpq-dev libcurl4-openssl-dev libjansson-dev libssl-dev libunistring-dev
COPY . /src
RUN make -C /src -j2 && make -C /src install DESTDIR=/install

FROM postgres:${POSTGRES}
RUN apt-get update && apt-get install -y --no-install-recommends libcurl4 libjansson4 '^libunistring[0-9]$' \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /install /
COPY packaging/docker/coordinator/extension.sql /docker-entrypoint-initdb.d/10-federated.sql
CMD ["postgres", "-c", "shared_preload_libraries=federated"]
