# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# Installations beside that of the tree, for tests of upgrades: a released version, and the tree's own
# version for a newer PostgreSQL.

# The released versions and their commits. The history has them; an archive or a shallow clone of the repository does not.
releases="0.1.0 3141d86db631511fe68bc4e24b15df9e76f9754d
0.2.0 005c8a161612d92b18130c400f5a92389237290b
0.3.0 43e87abe1d5ed576f6ecdc2f053307879e434b76
0.4.0 5c4aea812f1e0260a346db5cc12245f0c52c0c15
0.5.0 3db7b0208825b55b7fb81c0958594f7cbaa1416d
0.6.0 6956254e884d44f77bb1e50bcd1824b8e1aafc80
0.7.0 cde96bc54f39f1c479ad551bebe8fe39791c7dd9
0.8.0 be078bfe8feca35e82df2b28088734c8c68a33fa
0.9.0 d3ca96b2c3b08568e8567187a15a3d081ca4189c
0.10.0 24fc7b931018cf0b4589e50486459fa3a4574c8c
0.11.0 761a119d5aa2952c88d8f1e917035d7150cca15a
0.12.0 1f5ec6f32362225786b81c2c7197a8f27f3a857c"

extension_sources="Makefile federated.control src client http sql scripts/check-jansson.c"

release_cache=${XDG_CACHE_HOME:-$HOME/.cache}/federated/releases

# These programs see only tiny models, so optimizing them would take longer than it saves. So would inlining the kernels.
quick_flags="-D_GNU_SOURCE -O0 -g0 -w -pipe -ffp-contract=off -Dalways_inline=unused"

# precompile_headers: halves the time of a build in this folder. The compiler takes postgres.h.gch in place of
# postgres.h, so src/core stays free of it.
# shellcheck disable=SC2046,SC2086 # lists of words
precompile_headers() {
	printf '#include <%s.h>\n' stdio stdlib string math inttypes jansson >client.h
	printf '#include <%s.h>\n' postgres funcapi miscadmin access/heapam executor/spi >server.h
	cc -std=c11 $quick_flags client.h &&
		cc $("$PG_CONFIG" --cflags) -fPIC $quick_flags -I"$("$PG_CONFIG" --includedir-server)" server.h -o src/postgres.h.gch
}

# install_below DIR: builds the sources on standard input, a tar archive, for PG_CONFIG's server, and installs them below DIR.
install_below() (
	# Few files are the same in two releases, and a miss in the cache doubles the time to compile one.
	export CCACHE_DISABLE=1
	mkdir -p "$1/source"
	cd "$1/source" || exit
	tar -xf -
	precompile_headers 2>&1 || echo "building without precompiled headers"
	# CPPFLAGS come after the kernels' -O3.
	make -j2 PG_CONFIG="$PG_CONFIG" DESTDIR="$1" CPPFLAGS="$quick_flags" \
		FED_CLIENT_CFLAGS="-std=c11 $quick_flags -include $PWD/client.h" install
	if [ -d python ]; then mv python "$1"; fi
	rm -r "$1/source"
)

# copy_release COMMIT DIR: copies the installed files of this commit into DIR, and first builds them unless they are cached.
# Tests get a copy because they change it, and because their user may not be able to read the cache.
copy_release() (
	cached=$release_cache/$1-$({ "$PG_CONFIG" && echo "$quick_flags"; } | sha256sum | cut -c 1-16)
	umask 022
	mkdir -p "$release_cache"
	exec 8>"$release_cache.lock"
	flock 8
	if [ ! -d "$cached" ]; then
		# An interrupted build must not look like a complete one.
		rm -rf "$cached.partial"
		git -C "$top" -c safe.directory='*' archive "$1" | install_below "$cached.partial" 8>&-
		mv "$cached.partial" "$cached"
	fi
	touch "$cached"
	find "$release_cache" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} +
	copy_server "$2"
	cp -r "$cached/." "$2"
)

# build_release DIR: each released version in DIR/VERSION: its programs in bin, its Python package in python. If
# FEDERATED_RELEASES names a folder, they are there instead, and remain after the run.
build_release() {
	local version commit dir PG_CONFIG=$base_pg_config
	while read -r version commit; do
		dir=${FEDERATED_RELEASES:-$1}/$version
		if [ ! -e "$dir/bin" ]; then
			git -C "$top" -c safe.directory='*' cat-file -e "$commit^{commit}" 2>/dev/null || continue
			rm -rf "$dir"
			copy_release "$commit" "$dir"
			disable_jit "$dir"
			ln -s ".$("$PG_CONFIG" --bindir)" "$dir/bin"
		fi
		# Its server finds these, as one does that was not restarted after an installation.
		cp "$top"/build/federated--*-tables*.sql "$dir$("$PG_CONFIG" --sharedir)/extension/"
	done <<<"$releases"
}

# use_release DIR: exports FEDERATED_RELEASES, unless there are none.
use_release() {
	local dir=${FEDERATED_RELEASES:-$1} version
	if [ -d "$dir" ]; then export FEDERATED_RELEASES=$dir; fi
	# The tests loop over the releases that are present, and would not notice a missing one.
	while read -r version _; do
		[ -e "$dir/$version/bin" ] || skip "release $version is not in the history of this git clone"
	done <<<"$releases"
}

# newer_pg_config: prints that of an installed PostgreSQL with server headers that is newer than PG_CONFIG's.
newer_pg_config() {
	local config
	for config in /usr/lib/postgresql/*/bin/pg_config /usr/pgsql-*/bin/pg_config; do
		if is_usable_postgres "$config" && (($(pg_major "$config") > $(pg_major "$PG_CONFIG"))); then
			printf '%s\n' "$config"
			return
		fi
	done
	return 1
}

# find_newer_server DIR: exports FEDERATED_NEWER_SERVER, the programs of a newer PostgreSQL with the tree's version of the
# extension, built below DIR. It stays unset where no newer one is installed.
find_newer_server() {
	local config
	if ! config=$(newer_pg_config); then
		say "# figure: pg_upgrade is skipped: no PostgreSQL newer than $(pg_major "$PG_CONFIG") has server headers here"
		return
	fi
	PG_CONFIG=$config copy_server "$1"
	# shellcheck disable=SC2086 # a list of words
	tar -C "$top" --exclude='*.o' --exclude='*.so' --exclude='*.a' --exclude=node_modules -cf - $extension_sources |
		PG_CONFIG=$config install_below "$1"
	FEDERATED_NEWER_SERVER=$1$("$config" --bindir)
	export FEDERATED_NEWER_SERVER
}
