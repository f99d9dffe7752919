# Settings of the manual's site. build.py adds the navigation, which it reads from docs/README.md.
site_name: Ringleader
docs_dir: pages
site_dir: site
use_directory_urls: false
validation: {invalid_links: true, invalid_link_anchors: true}
extra_css: [tables.css]

theme:
  font: false # web fonts would come from another host
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

# Only what GitHub's Markdown has too, so that a page reads the same in both places.
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: {object: pymdownx.slugs.slugify, kwds: {case: lower}}
