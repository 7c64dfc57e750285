# libfederated.a and the command fed: the Island's and the creator's side.
#   make          builds both
#   make check    the library's own tests, under AddressSanitizer
#   make install BINDIR=DIR

top     := ..
CC      ?= cc
BINDIR  ?= /usr/local/bin
PG_CONFIG ?= pg_config
PKG_CONFIG ?= pkg-config
VERSION := $(shell sed -n "s/^default_version *= *'\(.*\)'/\1/p" $(top)/federated.control)

FED_CPPFLAGS = -MMD -MP -I. -I$(top)/src -D_GNU_SOURCE -DFED_VERSION='"$(VERSION)"' \
	$(shell $(PKG_CONFIG) --cflags libpq jansson libcrypto libcurl)
WERROR  ?= -Werror
FED_CLIENT_CFLAGS = -std=c11 -O2 -g -Wall -Wextra $(WERROR) -Wno-missing-field-initializers -ffp-contract=off
LIBS    = $(shell $(PKG_CONFIG) --libs libpq jansson libcrypto libcurl) -lunistring -lm -pthread

CORE    = $(wildcard $(top)/src/core/*.c $(top)/src/core/model/*.c $(top)/src/core/secagg/*.c $(top)/src/core/privacy/*.c) $(top)/src/core/kernels/halffloat.c \
	$(top)/src/core/encoding/encoding.c $(top)/src/core/encoding/packed.c $(top)/src/core/optim/steps.c
# Each room may include those before it; fed/ is the command.
ROOMS   = common server model round trainer masks island
LIB     = $(wildcard $(ROOMS:%=%/*.c) $(ROOMS:%=%/*/*.c))
LIB_OBJ = $(patsubst $(top)/src/%.c,obj/%.o,$(CORE)) $(patsubst %.c,obj/%.o,$(LIB))
FED_OBJ = $(patsubst %.c,obj/%.o,$(wildcard fed/*.c))
TESTS   = $(patsubst test/%.c,obj/test/%,$(wildcard test/*_test.c))
# The sanitizers' reports need only line numbers, and full debug information is slow to compile.
SANITIZE = -g1 -fsanitize=address,undefined -fno-sanitize-recover=all

all: fed/fed

# Says what is missing or too old before the compiler stumbles over it. libunistring has no file for pkg-config.
libraries:
	@$(PKG_CONFIG) --print-errors --exists 'libpq >= 13' 'libcurl >= 7.76' 'jansson >= 2.13' 'libcrypto >= 3.0' && \
	{ echo '#include <uninorm.h>' | $(CC) $(CPPFLAGS) -E - >/dev/null 2>&1 || { echo 'The headers of libunistring are missing' >&2; false; }; } || \
	{ echo 'federated needs libpq 13, libcurl 7.76, jansson 2.13, OpenSSL 3.0 and libunistring, or newer, with headers' >&2; false; }
$(LIB_OBJ) $(FED_OBJ): | libraries

fed/fed: $(FED_OBJ) libfederated.a
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

libfederated.a: $(LIB_OBJ)
	rm -f $@
	$(AR) rcs $@ $^

obj/core/%.o: $(top)/src/core/%.c Makefile $(top)/federated.control
	@mkdir -p $(@D)
	$(CC) $(FED_CPPFLAGS) $(CPPFLAGS) $(FED_CLIENT_CFLAGS) -c -o $@ $<

# Loops that are to become vectors, as in the extension.
obj/core/encoding/%.o obj/core/secagg/%.o obj/core/privacy/%.o obj/round/result.o: FED_CLIENT_CFLAGS += -O3

obj/%.o: %.c Makefile $(top)/federated.control
	@mkdir -p $(@D)
	$(CC) $(FED_CPPFLAGS) $(CPPFLAGS) $(FED_CLIENT_CFLAGS) -c -o $@ $<

# Tests have a library of their own, sanitized, in which an Island can be made to die.
SAN_OBJ = $(patsubst $(top)/src/%.c,obj/san/%.o,$(CORE)) $(patsubst %.c,obj/san/%.o,$(LIB))

obj/san/core/%.o: $(top)/src/core/%.c Makefile $(top)/federated.control
	@mkdir -p $(@D)
	$(CC) $(FED_CPPFLAGS) $(FED_CLIENT_CFLAGS) $(SANITIZE) -c -o $@ $<

# Outside the core, the tests spend less time than optimizing with sanitizers takes.
obj/san/%.o: %.c Makefile $(top)/federated.control
	@mkdir -p $(@D)
	$(CC) $(FED_CPPFLAGS) -DFED_TEST_FAULTS $(FED_CLIENT_CFLAGS) $(SANITIZE) -O0 -c -o $@ $<

obj/san/libtest.a: $(SAN_OBJ)
	rm -f $@
	$(AR) rcs $@ $^

# A test spends its time in the library, so optimising the test itself would only slow down the build.
obj/test/%_test.o: test/%_test.c Makefile $(top)/federated.control
	@mkdir -p $(@D)
	$(CC) $(FED_CPPFLAGS) -DFED_TEST_FAULTS $(FED_CLIENT_CFLAGS) $(SANITIZE) -O0 -c -o $@ $<

# A step of its own, because ccache does not cache a command that links.
obj/test/%_test: obj/test/%_test.o obj/san/libtest.a
	$(CC) $(SANITIZE) -o $@ $< obj/san/libtest.a $(LIBS)

# Each test is a target, so that make -j runs them side by side.
check: $(TESTS:%=%.run)

obj/test/%.run: obj/test/%
	@$(top)/test/timing/timed $* $<

install: all
	mkdir -p '$(BINDIR)'
	install -m 755 fed/fed '$(BINDIR)/fed'

clean:
	rm -rf obj libfederated.a fed/fed

# What the compiler found each object to include.
-include $(wildcard obj/*/*.d obj/*/*/*.d obj/*/*/*/*.d)

.PHONY: all check install clean libraries
.SECONDARY:
