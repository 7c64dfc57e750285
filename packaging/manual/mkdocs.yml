# The manual that a coordinator serves as /get/manual/. `scripts/get DIR manual` builds it.
site_name: federated
docs_dir: ../../docs
use_directory_urls: false
strict: true
hooks: [hooks.py]

# The stock themes use inline scripts, which the coordinator's Content-Security-Policy forbids.
theme:
  name: null
  custom_dir: theme
  include_search_page: true

plugins:
  search:
    separator: '[\s\-.,()`=]+'

markdown_extensions:
  - pymdownx.superfences # code blocks inside lists
  - pymdownx.highlight:
      use_pygments: false
