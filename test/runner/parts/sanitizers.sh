# shellcheck shell=bash disable=SC2154 # globals shared with the other files here
# The regression tests, with the extension under AddressSanitizer and UBSan. PostgreSQL itself is not rebuilt.

# UBSan continues after a report, so that one run finds them all. PostgreSQL's -fwrapv would hide signed overflows.
sanitizer_flags="-fsanitize=address,undefined,float-cast-overflow -fno-wrapv -fno-omit-frame-pointer -O1 -g1"

# build_sanitized TREE DIR: builds the libraries in a copy of the tree, and replaces those of the installation in DIR.
build_sanitized() {
	local wrappers=$1/test/sanitizers/palloc wrap_options
	wrap_options=$(sed -n 's/^__wrap_\(\w*\).*/-Wl,--wrap=\1/p' "$wrappers.c" | xargs)
	cc -fsanitize=address -fPIC -g1 -I"$("$base_pg_config" --includedir-server)" -c "$wrappers.c" -o "$wrappers.o"
	# CPPFLAGS come after the kernels' -O3, which would take minutes to compile.
	make -C "$1" -s -j2 PG_CONFIG="$base_pg_config" DESTDIR="$2" \
		CPPFLAGS="$("$base_pg_config" --cppflags) -U_FORTIFY_SOURCE $sanitizer_flags" \
		LDFLAGS_SL="$sanitizer_flags $wrap_options $wrappers.o" install-libs
}

# preload_sanitizer PG_CTL: the runtime must be the first library of the server, and would only slow down its clients.
# PostgreSQL frees nothing at exit, and measures its stack by the addresses of local variables.
preload_sanitizer() {
	# This empty library starts the runtime early. If another library's constructor does so, the server can deadlock.
	cc -shared -fsanitize=address -Wl,-z,initfirst -x c /dev/null -o "$1.so"
	mv "$1" "$1.real"
	cat >"$1" <<-SCRIPT
		#!/bin/sh
		export ASAN_OPTIONS=detect_leaks=0:detect_stack_use_after_return=0:abort_on_error=1:quarantine_size_mb=32
		export UBSAN_OPTIONS=print_stacktrace=1
		LD_PRELOAD="$(cc -print-file-name=libasan.so) \$0.so" exec "\$0.real" "\$@"
	SCRIPT
	chmod 755 "$1" "$1.so"
}

# check_sanitized TREE [MAKE ARGUMENT]...: a report fails the part even if every test has its expected output.
check_sanitized() {
	local status=0
	with_server sanitizers "$cpu_time" stamp timeout 7200 \
		make -C "$1" PG_CONFIG="$base_pg_config" installcheck ISOLATION= REGRESS_EXCLUSIVE= "${@:2}" || status=$?
	if [ -e "$1/regression.diffs" ]; then cat "$1/regression.diffs"; fi
	if grep -aE -A 30 'ERROR: AddressSanitizer|: runtime error: ' "$work/sanitizers/server.log"; then status=1; fi
	return "$status"
}

part_sanitizers() {
	local tree=$work/sanitized-tree installation=$work/sanitized bindir
	bindir=$installation$("$base_pg_config" --bindir)
	copy_tree "$tree"
	# The copy of an unpacked archive also has the objects of the ordinary build.
	find "$tree/src" -name '*.o' -delete
	cp -a "$private_root" "$installation"
	build_sanitized "$tree" "$installation"
	preload_sanitizer "$bindir/pg_ctl"
	check_sanitized "$tree"
}
