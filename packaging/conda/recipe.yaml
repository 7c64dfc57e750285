# The package of a coordinator's conda channel: the extension, fed and the Python package. All that they need, PostgreSQL
# too, is conda-forge's. scripts/get builds it.
package:
  name: federated
  version: ${{ env.get("VERSION") }}

source:
  path: ../..

build:
  merge_build_and_host_envs: true # the build runs a program that needs the libraries
  script:
    - make -j"$CPU_COUNT" -o client -o install-client install PG_CONFIG="$PREFIX/bin/pg_config"
    - $PYTHON -m pip install --no-deps --no-build-isolation ./python
    - mkdir -p "$PREFIX"/share/man/man1 "$PREFIX"/share/bash-completion/completions
    - '"$PREFIX"/bin/fed manpage >"$PREFIX"/share/man/man1/fed.1'
    - '"$PREFIX"/bin/fed completion >"$PREFIX"/share/bash-completion/completions/fed'

requirements:
  host:
    - c-compiler
    - sysroot_${{ host_platform }}=2.17
    - make
    - pkg-config
    - postgresql=18
    - libpq
    - jansson
    - libcurl
    - libunistring
    - openssl
    - zlib
    # conda-forge has no builds of numpy and psutil for 3.15, and its releases are behind those on PyPI.
    - python=3.14
    - pip
    - hatchling
    # fed manpage runs the Python commands, which need these.
    - numpy >=2.5
    - psycopg >=3.3
    - psutil >=7.2.2
    - rich >=14.3.4
    - safetensors >=0.7
  run: # of Python's packages those that python/pyproject.toml needs
    - ${{ pin_compatible("postgresql") }}
    - numpy >=2.5
    - psycopg >=3.3
    - psutil >=7.2.2
    - rich >=14.3.4
    - safetensors >=0.7

about:
  summary: Federated fine-tuning on a PostgreSQL coordinator
  license: PostgreSQL
  license_file: LICENSE
