# The C of the benchmarks: kernels and noise and secure aggregation as libraries for Python, an Island and COPY over libpq.
#   make          builds them in build/

top     := ..
CC      ?= cc
PKG_CONFIG ?= pkg-config
CFLAGS  ?= -O2 -g
WARNINGS := -std=gnu11 -Wall -Wextra -Werror -Wno-missing-field-initializers
CPPFLAGS += -I$(top)/src -I$(top)/client -D_GNU_SOURCE \
	$(shell $(PKG_CONFIG) --cflags libpq jansson libcrypto libcurl)
LIBS    := $(shell $(PKG_CONFIG) --libs libpq jansson libcrypto libcurl) -lunistring -lm

SECAGG  := $(wildcard $(top)/src/core/*.c $(top)/src/core/secagg/*.c)
HEADERS := $(wildcard $(top)/src/core/*.h $(top)/src/core/*/*.h $(top)/client/*/*.h $(top)/client/*/*/*.h)
# What is measured is the extension's own object files.
KERNELS := $(patsubst %.c,%.o,$(wildcard $(top)/src/core/kernels/*.c))
PRIVACY := $(patsubst %.c,%.o,$(wildcard $(top)/src/core/privacy/*.c))
PIC_OBJ := $(KERNELS) build/kernels.o $(PRIVACY) build/noise.o

all: build/libbench.so build/libsecagg.so build/island build/copy

build/libbench.so: $(PIC_OBJ)
	$(CC) -shared $(LDFLAGS) -o $@ $^ $(shell $(PKG_CONFIG) --libs libcrypto) -lm

$(KERNELS) $(PRIVACY):
	$(MAKE) -C $(top) $(@:$(top)/%=%)

build/kernels.o build/noise.o: build/%.o: %.c $(HEADERS) | build
	$(CC) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) -fPIC -O3 -ffp-contract=off -c -o $@ $<

build/libsecagg.so: secagg.c $(SECAGG) $(HEADERS) | build
	$(CC) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) -fPIC -O3 -ffp-contract=off -shared $(LDFLAGS) -o $@ $(filter %.c,$^) \
		$(shell $(PKG_CONFIG) --libs libcrypto)

build/island: island.c $(top)/client/libfederated.a | build
	$(CC) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LIBS)

build/copy: copy.c $(HEADERS) | build
	$(CC) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS) -o $@ $< $(LIBS)

$(top)/client/libfederated.a:
	$(MAKE) -C $(top)/client

build:
	mkdir -p $@

clean:
	rm -f build/*.o build/*.so build/island build/copy

.PHONY: all clean
