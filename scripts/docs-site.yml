# The settings of MkDocs. scripts/docs-pages adds the pages' folder and the menu.
site_name: Apus
use_directory_urls: false
strict: true
validation:
  nav:
    # The contents name the manual's pages. The others are reached by links.
    omitted_files: ignore
    absolute_links: ignore
  links:
    anchors: warn
    absolute_links: warn
    unrecognized_links: warn
theme:
  name: material
  # Fonts would be loaded from another site.
  font: false
  features: [content.code.copy, navigation.top]
  palette:
    primary: blue grey
extra_css: [docs-site.css]
plugins:
  - search:
      # Dots and underscores stay within a word, so that a setting or an error code is one word.
      separator: '[\s\-,:;=!?\[\]()"`/]+|\.(?=\s|$)'
markdown_extensions:
  - tables
  - sane_lists
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist
