# SPDX-License-Identifier: Apache-2.0
# Read by ./build, which stages the pages. hooks.py supplies the navigation.
site_name: LumeoFS
docs_dir: !ENV LUMEO_PAGES
strict: true
use_directory_urls: false
hooks: [hooks.py]
theme:
  name: null
  custom_dir: theme
  locale: en
  include_search_page: true
plugins:
  - search:
      lang: en
