# federated: PostgreSQL extension and Island client.
#   make                builds both            make install    installs both
#   make dashboard      builds the training dashboard (needs Node.js 26); make install then takes it along
#   make installcheck   regression and isolation tests against a running server
#   make dist           the archive for PGXN, of what is committed
#   scripts/test        the quick tests, on servers of their own

EXTENSION  = federated
EXTVERSION = $(shell sed -n "s/^default_version *= *'\(.*\)'/\1/p" federated.control)

# Beside this file Python would take it for its package of that name.
MAIN_LIB   = src/federated$(DLSUFFIX)
OBJS       = $(filter-out src/webhook/%,$(sort $(patsubst %.c,%.o,$(wildcard src/*.c src/*/*.c src/core/*/*.c))))
PKG_CONFIG ?= pkg-config
PG_CPPFLAGS = -I$(srcdir)/src -DFED_VERSION='"$(EXTVERSION)"' $(shell $(PKG_CONFIG) --cflags jansson libcrypto)
PG_CFLAGS  = $(FED_CFLAGS)
MAIN_LINK  = $(shell $(PKG_CONFIG) --libs jansson libcrypto)

# The extension script: first all tables, then all functions, then views, triggers and policies. Within each of
# the three, the folders come in the order of their layers.
LAYERS    := $(shell awk '/^[a-z]/ { print $$1 }' sql/install/layers.txt)
sql_of     = $(foreach layer,$(LAYERS),$(sort $(wildcard sql/install/$(layer)/$1)))
SQL_TABLES = $(call sql_of,tables.sql)
SQL_ACCESS = $(call sql_of,access.sql) $(sort $(wildcard sql/install/http/endpoints/*.sql)) \
             sql/install/last/view-columns.sql sql/install/last/references.sql
SQL_CODE   = $(filter-out $(SQL_TABLES) $(SQL_ACCESS),$(call sql_of,*.sql))

# An update takes two scripts. A small one for each release leads to the version STAGE, with the changes of tables since
# that release. The one large script then writes the same functions, views, triggers and policies as an installation.
# A chain through all releases would not do: PostgreSQL takes the shortest path, which could lead through a script that
# an earlier "make install" has left behind.
STAGE      = $(EXTVERSION)-tables
RELEASES   = $(patsubst sql/upgrade/%.sql,%,$(wildcard sql/upgrade/*.sql))
CREATE_SCRIPT = build/federated--$(EXTVERSION).sql
TABLE_UPDATES = $(patsubst %,build/federated--%--$(STAGE).sql,$(RELEASES))
CODE_UPDATE = build/federated--$(STAGE)--$(EXTVERSION).sql
DATA_built = $(CREATE_SCRIPT) $(TABLE_UPDATES) $(CODE_UPDATE)
EXTRA_CLEAN = build/federated--*.sql $(MAIN_LIB) $(HTTP_LIB) $(HTTP_OBJS) scripts/check-jansson scripts/check-jansson.tmp

# What sends webhooks: a library of its own, so that nothing else of the server has libcurl.
HTTP_LIB   = federated_http$(DLSUFFIX)
HTTP_OBJS  = $(patsubst %.c,%.o,$(wildcard src/webhook/*.c)) src/core/net/address.o

# These tests fill the pacing queues that all databases share, so they run only if REGRESS names them.
REGRESS_EXCLUSIVE = fleet pacing
REGRESS      = setup $(filter-out setup $(REGRESS_EXCLUSIVE),$(patsubst sql/%.sql,%,$(sort $(wildcard sql/*.sql))))
ISOLATION    = setup $(filter-out setup,$(patsubst test/specs/%.spec,%,$(sort $(wildcard test/specs/*.spec))))
# The results must not depend on the server's encoding or locale.
TEST_OPTS    = --launcher='$(srcdir)/test/installcheck/fresh-database $(bindir)/psql' --encoding=UTF8 --no-locale
REGRESS_OPTS = $(TEST_OPTS)
ISOLATION_OPTS = $(TEST_OPTS) --inputdir=test --outputdir=output_iso
override CONTRIB_TESTDB = regression_federated
override ISOLATION_TESTDB = regression_federated
# The rule below replaces that of PGXS, which leaves databases and roles behind.
NO_INSTALLCHECK = 1

# Bitcode would only serve inlining into JIT code, which nothing here gains
# from; without it the build needs no clang.
override with_llvm = no

PG_CONFIG ?= pg_config
PGXS := $(shell $(PG_CONFIG) --pgxs)
ifneq ($(filter-out dist dashboard,$(or $(MAKECMDGOALS),all)),)
ifeq ($(wildcard $(PGXS)),)
$(error "$(PG_CONFIG)" finds no server headers of PostgreSQL. Install them (Debian: postgresql-server-dev-all, others: postgresql-devel), or name another installation: make PG_CONFIG=/path/to/pg_config)
endif
endif
include $(PGXS)
ifneq ($(filter 9.% 10 11 12 13 14,$(MAJORVERSION)),)
$(error federated needs PostgreSQL 15 or newer, and "$(PG_CONFIG)" is of version $(MAJORVERSION). Name another one: make PG_CONFIG=/path/to/pg_config)
endif
# As for MODULE_big; from PostgreSQL 16 on also to hide what is not exported.
override CFLAGS += $(CFLAGS_SL) $(CFLAGS_SL_MODULE)

# Vectorised, and the same bits on every machine: no fused multiply-add.
src/core/kernels/%.o src/core/encoding/%.o src/core/optim/%.o src/core/robust/%.o src/core/lora/%.o src/core/secagg/%.o src/core/privacy/%.o: CFLAGS += -O3 -ffp-contract=off

$(DATA_built): | build/
build/:
	$(MKDIR_P) $@

$(CREATE_SCRIPT): sql/install/first/header.sql sql/install/first/library.sql sql/install/first/roles.sql \
		$(SQL_TABLES) $(SQL_CODE) $(SQL_ACCESS) sql/install/last/finish.sql
	cat $(filter %.sql,$^) > $@

# The file of the release itself, and those of all later ones.
TABLES_FIRST = $(addprefix sql/install/first/,update.sql library.sql locks.sql unfinished.sql)
$(TABLE_UPDATES): build/federated--%--$(STAGE).sql: $(TABLES_FIRST) $(wildcard sql/upgrade/*.sql)
	cat $(TABLES_FIRST) $$(ls sql/upgrade | sort -V | sed -n '/^$*\.sql$$/,$$s|^|sql/upgrade/|p') > $@

# All comments on tables as they are now, then the code. CREATE POLICY has no OR REPLACE.
CODE_FIRST   = $(addprefix sql/install/first/,update.sql resume.sql)
UPDATE_CODE  = sql/install/first/roles.sql $(SQL_CODE) $(SQL_ACCESS) \
               sql/install/last/finish.sql sql/install/last/initial-privileges.sql
$(CODE_UPDATE): $(CODE_FIRST) $(SQL_TABLES) $(UPDATE_CODE)
	{ cat $(CODE_FIRST) && \
		awk '/^COMMENT ON/ { on = 1 } on { print } /;$$/ { on = 0 }' $(SQL_TABLES) && cat $(UPDATE_CODE); } | \
	sed -E 's/^CREATE POLICY ([a-z_]+) ON ([a-z_.]+)/DROP POLICY IF EXISTS \1 ON \2;\n&/' > $@

# Another order of the layers changes none of the files above.
$(CREATE_SCRIPT) $(CODE_UPDATE): sql/install/layers.txt

# Some builds of jansson would crash the server. A cross build cannot run the check: make JANSSON_CHECK=
JANSSON_CHECK = scripts/check-jansson
scripts/check-jansson: scripts/check-jansson.c
	$(CC) -o $@.tmp $< -rdynamic $(shell $(PKG_CONFIG) --cflags --libs jansson)
	./$@.tmp && mv $@.tmp $@
$(OBJS): | $(JANSSON_CHECK)
$(JANSSON_CHECK) $(OBJS) $(HTTP_OBJS): | libraries

# A changed header rebuilds what may include it, another version what has it compiled in.
$(OBJS) $(HTTP_OBJS): $(wildcard src/*.h src/*/*.h src/core/*/*.h) federated.control

$(MAIN_LIB): $(OBJS)
	$(CC) $(CFLAGS) $^ $(LDFLAGS) $(LDFLAGS_SL) -shared -o $@ $(MAIN_LINK)
# The functions of ours that it calls are in the library that the server has preloaded.
$(HTTP_LIB): $(HTTP_OBJS)
	$(CC) $(CFLAGS) $^ $(LDFLAGS) $(LDFLAGS_SL) -shared -o $@ $(shell $(PKG_CONFIG) --libs libcurl)
all: $(MAIN_LIB) $(HTTP_LIB)
install: install-libs
install-libs: $(MAIN_LIB) $(HTTP_LIB)
	$(MKDIR_P) '$(DESTDIR)$(pkglibdir)'
	$(INSTALL_SHLIB) $^ '$(DESTDIR)$(pkglibdir)/'
uninstall: uninstall-libs
uninstall-libs:
	rm -f $(foreach lib,$(MAIN_LIB) $(HTTP_LIB),'$(DESTDIR)$(pkglibdir)/$(notdir $(lib))')

TEST_GUARD = psql='$(bindir)/psql' here='$(srcdir)/test/installcheck' && . "$$here/guard.sh"
installcheck: $(REGRESS_PREP)
ifneq ($(REGRESS),)
	@$(TEST_GUARD) && $(pg_regress_installcheck) $(REGRESS_OPTS) $(REGRESS)
endif
ifneq ($(ISOLATION),)
	@$(TEST_GUARD) && $(pg_isolation_regress_installcheck) $(ISOLATION_OPTS) $(ISOLATION)
endif

dist:
	grep -q '"version": "$(EXTVERSION)",' META.json
	git archive --format=zip --prefix=$(EXTENSION)-$(EXTVERSION)/ --output=$(EXTENSION)-$(EXTVERSION).zip HEAD

.PHONY: dist install-libs uninstall-libs uninstall-client uninstall-http libraries client install-client clean-client dashboard install-http clean-dashboard
libraries:
	@$(MAKE) -s --no-print-directory -C client libraries
all: client
client:
	$(MAKE) -C client
install: install-client
install-client: client
	$(MAKE) -C client install BINDIR='$(DESTDIR)$(bindir)'
uninstall: uninstall-client
uninstall-client:
	rm -f '$(DESTDIR)$(bindir)/fed'
clean: clean-client
clean-client:
	$(MAKE) -C client clean

# Static files for a web server, beside its and PostgREST's configuration.
httpdir = $(datadir)/federated
dashboard:
	cd http/dashboard && npm ci --no-audit --no-fund && npm run build
install: install-http
install-http:
	mkdir -p '$(DESTDIR)$(httpdir)/http'
	install -m 644 http/*.conf http/*.service http/grafana-dashboard.json http/alerts.yml '$(DESTDIR)$(httpdir)/http/'
	if [ -d http/dashboard/dist ]; then \
		rm -rf '$(DESTDIR)$(httpdir)/dashboard' && cp -r http/dashboard/dist '$(DESTDIR)$(httpdir)/dashboard'; fi
uninstall: uninstall-http
uninstall-http:
	rm -rf '$(DESTDIR)$(httpdir)/http' '$(DESTDIR)$(httpdir)/dashboard'
clean: clean-dashboard
clean-dashboard:
	rm -rf http/dashboard/dist http/dashboard/build
