# Fuzzing of what reads bytes from outside with libFuzzer: safetensors files,
# encoded values, messages of secure aggregation, texts that people save; and of
# what reads states of aggregates and judges addresses.
#
#	make run SECONDS=60		fuzz each that long, from the seeds and what was found before
#	make run-encoding		only one of them
#	make repro TARGET=encoding FILE=crash-...	run one input
#
# Needs clang with its runtime (Debian: clang libclang-rt-14-dev, of clang's
# version), jansson, libcrypto, libunistring. The corpora grow in build/*/corpus; inputs that fail are
# left in build/* as crash-*, timeout-* or oom-*.

CC         := clang
PKG_CONFIG ?= pkg-config
PYTHON     ?= python3
SECONDS    ?= 60
ROOT       := ../..
BUILD      := build
TARGETS    := safetensors encoding packed sums address task_text reveal envelope text
TARGET     ?= safetensors

safetensors_SRC := $(wildcard $(ROOT)/src/core/model/*.c) $(ROOT)/src/core/utf8.c $(ROOT)/src/core/kernels/halffloat.c \
	$(ROOT)/src/core/encoding/encoding.c $(ROOT)/src/core/encoding/packed.c
safetensors_RUN := -dict=safetensors.dict
encoding_SRC    := $(wildcard $(ROOT)/src/core/encoding/*.c $(ROOT)/src/core/kernels/*.c)
packed_SRC      := $(encoding_SRC)
sums_SRC        := $(wildcard $(ROOT)/src/core/inspect/*.c)
sums_RUN        := -max_len=20000
address_SRC     := $(wildcard $(ROOT)/src/core/net/*.c)
secagg_SRC      := $(wildcard $(ROOT)/src/core/*.c $(ROOT)/src/core/secagg/*.c)
task_text_SRC   := $(secagg_SRC)
reveal_SRC      := $(secagg_SRC)
envelope_SRC    := $(secagg_SRC)
text_SRC        := $(wildcard $(ROOT)/src/core/*.c) \
	$(patsubst %,$(ROOT)/client/%.c,common/text server/http/token common/json common/file common/error common/slices common/hasher)
CORE_HDR        := $(wildcard $(ROOT)/src/core/*.h $(ROOT)/src/core/*/*.h $(ROOT)/client/*/*.h $(ROOT)/client/*/*/*.h)

CPPFLAGS += -D_GNU_SOURCE -I$(ROOT)/src -I$(ROOT)/client $(shell $(PKG_CONFIG) --cflags jansson libcrypto)
CFLAGS   ?= -O1 -g
WARNINGS := -std=gnu11 -Wall -Wextra -Werror
SANITIZE := -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer
LDLIBS   := $(shell $(PKG_CONFIG) --libs jansson libcrypto) -lunistring -lm

.PHONY: all run repro clean $(TARGETS:%=run-%)

all: $(TARGETS:%=$(BUILD)/%/fuzz)
run: $(TARGETS:%=run-%)

define rules
$(BUILD)/$(1)/fuzz: $(1)_fuzz.c $$($(1)_SRC) $$(CORE_HDR) | $(BUILD)/$(1)
	$$(CC) $$(WARNINGS) $$(CPPFLAGS) $$(CFLAGS) $$(SANITIZE) $$(filter %.c,$$^) $$(LDLIBS) -o $$@

$(BUILD)/$(1)/seeds: seeds.py | $(BUILD)/$(1)
	$$(PYTHON) seeds.py $(1) $$@
	touch $$@

$(BUILD)/$(1):
	mkdir -p $$@/corpus

run-$(1): $(BUILD)/$(1)/fuzz $(BUILD)/$(1)/seeds
	$$< -max_total_time=$$(SECONDS) -max_len=4096 -timeout=10 -rss_limit_mb=1024 \
		$$($(1)_RUN) -artifact_prefix=$(BUILD)/$(1)/ -print_final_stats=1 \
		$(BUILD)/$(1)/corpus $(BUILD)/$(1)/seeds
endef
$(foreach target,$(TARGETS),$(eval $(call rules,$(target))))

repro: $(BUILD)/$(TARGET)/fuzz
	$< $(FILE)

clean:
	rm -rf $(BUILD)
