# shellcheck shell=bash disable=SC2154 # top is from scripts/lib/common.sh
# The Python package as a wheel for any Linux: with the command fed, a PostgreSQL server for simulate(), and all libraries
# of both. Server, libraries and the compiler that fits them are conda-forge's.

# The oldest C library that it runs with. conda-forge builds its packages for this one.
glibc=2.17

# with_tools COMMAND...
with_tools() { quietly micromamba run -p "$tools" "$@"; }

# forget_place: micromamba has written the folder of the tools into programs and libraries. As they were packed they find
# their files from wherever they are, and read none that another user can put into that folder.
forget_place() {
	local package file
	sed -n 's/.*"source": "\(.*\)".*/\1/p' "$tools"/conda-meta/*.json | while read -r package; do
		for file in "$package"/bin/{initdb,openssl,pg_config,pg_dump,postgres} "$package"/lib/*.so*; do
			if [ -e "$file" ]; then cp -a --remove-destination "$file" "$tools${file#"$package"}"; fi
		done
	done
}

# use_timezones: of the system that it runs on. A longer path is in the programs now.
use_timezones() {
	with_tools python - "$tools"/bin/{initdb,postgres} <<-'PYTHON'
		import re, sys
		for path in sys.argv[1:]:
		    with open(path, "r+b") as file:
		        patched = re.sub(rb"[^\0]+/share/zoneinfo(?=\0)", lambda old: b"/usr/share/zoneinfo".ljust(len(old[0]), b"\0"), file.read())
		        file.seek(0)
		        file.write(patched)
	PYTHON
}

# own_runtime: the C++ library that ICU needs is newer than that of many systems. auditwheel takes every system's for new
# enough, so ours gets a name that it does not know.
own_runtime() {
	local lib=$tools/lib
	cp "$lib/libstdc++.so.6" "$lib/libfederated-stdc++.so.6"
	strip "$lib/libfederated-stdc++.so.6"
	with_tools patchelf --set-soname libfederated-stdc++.so.6 "$lib/libfederated-stdc++.so.6"
	with_tools patchelf --replace-needed libstdc++.so.6 libfederated-stdc++.so.6 \
		"$(realpath "$lib/libicuuc.so")" "$(realpath "$lib/libicui18n.so")"
}

# pick_licenses DIR: those of all packages with libraries, as the wheel takes libraries along.
pick_licenses() {
	local package name
	sed -n 's/.*"source": "\(.*\)".*/\1/p' "$tools"/conda-meta/*.json | while read -r package; do
		name=${package##*/}
		if [ -d "$package/info/licenses" ] && compgen -G "$package/lib/*.so*" >/dev/null; then
			mkdir -p "$1"
			cp -r "$package/info/licenses" "$1/${name%-*-*}"
		fi
	done
}

# pick_server DIR: what simulate() and fed serve need of a server.
pick_server() {
	local name share=$tools/share
	mkdir -p "$1"/{bin,lib,share/extension}
	cp "$tools"/bin/{initdb,openssl,pg_config,pg_dump,postgres} "$1/bin/"
	for name in dict_snowball federated federated_http pgcrypto plpgsql; do cp "$tools/lib/$name.so" "$1/lib/"; done
	cp -r "$share"/{postgres.bki,*.sql,*.sample,*.txt,timezonesets,tsearch_data,federated} "$1/share/"
	cp "$share"/extension/{pgcrypto,plpgsql,federated}[-.]* "$1/share/extension/"
}

# build_wheel DIR SCRATCH: the wheel in DIR, in place of an older one for this kind of processor, and micromamba.
build_wheel() {
	local work=$2 tools=$2/tools tree=$2/tree
	say "fetching PostgreSQL and a compiler from conda-forge"
	install_tools "$tools" postgresql=18 c-compiler "sysroot_linux-${HOSTTYPE/x86_64/64}=$glibc" \
		make pkg-config jansson libcurl libunistring zlib python=3.15 pip hatchling auditwheel patchelf wheel
	# Node has an environment of its own, so that it does not decide the versions of the libraries in the wheel.
	install_tools "$work/node" nodejs=26 make
	say "building the wheel"
	copy_tree "$tree"
	quietly micromamba run -p "$work/node" make -C "$tree" dashboard
	with_tools make -C "$tree" -j"$(nproc)" -o client -o install-client install PG_CONFIG="$tools/bin/pg_config"
	forget_place
	use_timezones
	own_runtime
	pick_server "$work/server"
	pick_licenses "$work/server/licenses"
	FEDERATED_SERVER=$work/server with_tools pip wheel --no-deps --no-build-isolation --wheel-dir "$work" "$tree/python"
	LD_LIBRARY_PATH=$tools/lib with_tools auditwheel repair --wheel-dir "$work/repaired" "$work"/federated-*.whl
	with_tools python -m wheel tags --remove --platform-tag "manylinux_${glibc/./_}_$HOSTTYPE" "$work"/repaired/*.whl
	rm -f "$1"/federated-*_"$HOSTTYPE".whl
	cp "$work"/repaired/*.whl "$1/"
	offer_micromamba "$1"
}
