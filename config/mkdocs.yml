# The guide as a website. `scripts/dev docs` serves it, and `scripts/dev docs build` builds it.
site_name: ringside
site_description: A sidecar that routes each key to one instance of your service, with state, jobs and sockets for that key
docs_dir: guide
site_dir: ../build/site
hooks: [../scripts/lib/site_hooks.py]

theme:
  name: material
  font: false  # the default fonts come from Google, and the site loads nothing from other hosts
  icon:
    logo: material/circle-double
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to light mode}

plugins:
  - search:
      separator: '[\s\-,.:;!?=/()\[\]{}"]+'
      pipeline: [trimmer]  # keeps the stop words, because terms such as "at least once" consist of them

extra:
  # Among pages that match a search equally well, the one that explains a topic should come before the one that lists its details.
  search_boost: {concepts: 1.5, reference: 0.25, files: 0.25}

markdown_extensions:
  - tables
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.escapeall  # as on GitHub, a backslash escapes any punctuation
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ''}

# A strict build fails on each of these warnings.
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Home: README.md
  - Tutorial:
      - tutorial/install.md
      - tutorial/first-app.md
      - tutorial/cluster.md
  - Concepts:
      - concepts/ring.md
      - concepts/turns.md
      - concepts/routes.md
      - concepts/effects.md
      - concepts/items.md
      - concepts/jobs.md
      - concepts/fairness.md
      - concepts/streams.md
      - concepts/sockets.md
      - concepts/guarantees.md
  - How-to guides:
      - how-to/libraries.md
      - how-to/examples.md
      - how-to/testing.md
      - how-to/app-servers.md
      - how-to/host-and-csrf.md
      - how-to/presence.md
      - how-to/socket-clients.md
      - how-to/sql-jobs.md
      - how-to/workflows.md
      - how-to/queue-limits.md
      - how-to/idempotency.md
      - how-to/stored-state.md
      - how-to/erasure.md
      - how-to/agents.md
      - how-to/stream-clients.md
      - how-to/sticky-sessions.md
      - how-to/frameworks.md
      - how-to/long-requests.md
      - how-to/dapr.md
      - how-to/ringpop.md
      - how-to/other-systems.md
  - Operations:
      - operations/hosts.md
      - operations/containers.md
      - operations/kubernetes.md
      - operations/configuration.md
      - operations/overload.md
      - operations/stores.md
      - operations/backups.md
      - operations/security.md
      - operations/restarts.md
      - operations/failures.md
      - operations/monitoring.md
      - operations/debugging.md
      - operations/job-queues.md
      - operations/troubleshooting.md
  - Reference:
      - reference/options.md
      - reference/errors.md
      - reference/metrics.md
      - reference/headers.md
      - reference/turns.md
      - reference/items.md
      - reference/jobs.md
      - reference/streams.md
      - reference/sockets.md
      - reference/routes.md
      - reference/placement.md
      - reference/client-limits.md
      - reference/compatibility.md
      - reference/glossary.md
