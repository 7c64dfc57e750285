# Unit tests of src/core, which needs no PostgreSQL.
#
#	make check			build and run everything, plain and under sanitizers
#	make check-plain	only without sanitizers
#	make check-sanitize	only with AddressSanitizer and UBSan
#	make check-extension	only with the objects of the extension, which must be built
#
# Needs cmocka, jansson and libcrypto (Debian: libcmocka-dev libjansson-dev
# libssl-dev). The kernels get the flags that the extension gives them.

CC         ?= cc
PKG_CONFIG ?= pkg-config
ROOT       := ../..
BUILD      := build

TESTS := address_test digest_test sha256_batch_test halffloat_test kernels_test networks_test pairs_test \
	order_test encoding_test packed_test sums_test comparison_test safetensors_test \
	compose_test layout_test large_model_test \
	secagg_vectors_test secagg_primitives_test secagg_shamir_test \
	secagg_masking_test secagg_quantiser_test secagg_task_text_test privacy_bernoulli_test privacy_noise_test clip_test \
	privacy_accountant_test product_mean_test krum_test sha256_resume_test

CORE_SRC := $(wildcard $(ROOT)/src/core/*.c $(ROOT)/src/core/kernels/*.c \
	$(ROOT)/src/core/encoding/*.c $(ROOT)/src/core/inspect/*.c $(ROOT)/src/core/lora/*.c $(ROOT)/src/core/model/*.c $(ROOT)/src/core/net/*.c \
	$(ROOT)/src/core/privacy/*.c $(ROOT)/src/core/robust/*.c $(ROOT)/src/core/secagg/*.c)
CORE_OBJ := $(notdir $(CORE_SRC:.c=.o))
EXTENSION_OBJ := $(CORE_SRC:.c=.o)

CPPFLAGS += -I$(ROOT)/src -I. $(shell $(PKG_CONFIG) --cflags cmocka jansson libcrypto)
# Line numbers are enough for reports, and full debug information almost doubles the time to compile the kernels.
CFLAGS   ?= -O2 -g1
WARNINGS := -std=gnu11 -Wall -Wextra -Werror -Wvla -Wdeclaration-after-statement
LDLIBS   := $(shell $(PKG_CONFIG) --libs cmocka jansson libcrypto) -lm

SANITIZE := -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

vpath %.c . $(ROOT)/src/core $(ROOT)/src/core/kernels $(ROOT)/src/core/encoding $(ROOT)/src/core/inspect $(ROOT)/src/core/lora \
	$(ROOT)/src/core/model $(ROOT)/src/core/net $(ROOT)/src/core/privacy $(ROOT)/src/core/robust $(ROOT)/src/core/secagg

.PHONY: check check-plain check-sanitize check-extension clean
.SECONDARY:

check: check-plain check-sanitize

check-plain: $(TESTS:%=$(BUILD)/plain/%)
	@sh run.sh "plain" $^

check-sanitize: $(TESTS:%=$(BUILD)/sanitize/%)
	@sh run.sh "address and undefined behaviour sanitizers" $^

check-extension: $(TESTS:%=$(BUILD)/extension/%)
	@sh run.sh "objects of the extension" $^

$(BUILD)/extension/%: $(BUILD)/plain/%.o $(EXTENSION_OBJ)
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $^ $(LDFLAGS) $(LDLIBS) -o $@

# The built-in rule would compile them with other flags than the extension's.
$(EXTENSION_OBJ): ;

$(BUILD)/sanitize/%: CFLAGS += $(SANITIZE)

# Contraction is off everywhere: the tests compute their references in C too.
define rules
$(BUILD)/$(1)/%.o: %.c | $(BUILD)/$(1)
	$$(CC) $$(WARNINGS) $$(CPPFLAGS) $$(CFLAGS) -ffp-contract=off -MMD -c $$< -o $$@

$(addprefix $(BUILD)/$(1)/,$(filter kernels_% dispatch.o halffloat.o encoding.o decode.o packed.o quantiser.o mask.o stream.o bernoulli.o strips.o discrete_gaussian.o rdp% gaussian_curve.o accountant.o,$(CORE_OBJ))): CFLAGS += -O3

$(BUILD)/$(1)/%: $(BUILD)/$(1)/%.o $(addprefix $(BUILD)/$(1)/,$(CORE_OBJ))
	$$(CC) $$(CFLAGS) $$^ $$(LDFLAGS) $$(LDLIBS) -o $$@

$(BUILD)/$(1):
	mkdir -p $$@
endef
$(eval $(call rules,plain))
$(eval $(call rules,sanitize))

# Sizes and places of large models do not fit into 32 bits. With sanitizers, gcc sees losses where there are none.
$(addprefix $(BUILD)/plain/,$(CORE_OBJ)): WARNINGS += -Wconversion -Wno-sign-conversion -Wno-float-conversion

# With sanitizers, gcc takes half a minute for the sorting networks of one file at -O3, and 9 s at -O1.
$(addprefix $(BUILD)/sanitize/,$(CORE_OBJ)): CFLAGS += -O1

clean:
	rm -rf $(BUILD)

-include $(wildcard $(BUILD)/*/*.d)
