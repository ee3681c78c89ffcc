# `./kindred test docs` builds the site into build/site. `mkdocs serve` previews it.
site_name: Kindred
site_dir: build/site
use_directory_urls: false
theme:
  name: material
  font: false
hooks:
  - conf/mkdocs_hooks.py
markdown_extensions:
  - toc:
      permalink: true
  # The theme loads Mermaid from unpkg.com when a reader opens a page with a diagram.
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
nav:
  - Home: index.md
  - Tutorial:
      - Your first cluster: tutorial.md
  - Writing applications:
      - Connecting clients: clients.md
      - Sentinel clients: sentinel.md
      - Using a proxy: proxies.md
      - Running Redis applications: programs.md
      - Handling concurrent writes: versions.md
      - Configuring keyspaces: keyspaces.md
      - Running a cache: caching.md
  - Deploying a cluster:
      - Sizing a cluster: sizing.md
      - Running and monitoring a service: service.md
      - Running in containers: containers.md
      - Finding nodes through DNS: discovery.md
      - Running in several data centres: datacenters.md
      - Securing a cluster: security.md
      - Migrating from and to Redis: migration.md
      - Using an existing redis.conf: redis-conf.md
  - Operating a cluster:
      - Operations: operations.md
      - kindred-ctl: kindred-ctl.md
      - The web console: console.md
      - The cluster report: report.md
      - Finding hot and large keys: hot-keys.md
      - Backup and restore: backup.md
      - Disaster runbooks: runbooks.md
      - Recovering from disk failures: disks.md
      - Testing under faults: fault-testing.md
  - Reference:
      - Differences from Redis: differences.md
      - Guarantees: guarantees.md
      - Performance: performance.md
      - Commands:
          - All commands: commands.md
          - commands/bitmaps.md
          - commands/cluster.md
          - commands/connections.md
          - commands/hashes.md
          - commands/hyperloglogs.md
          - commands/keys.md
          - commands/keyspaces.md
          - commands/lists.md
          - commands/messages.md
          - commands/geo.md
          - commands/ring.md
          - commands/scripts.md
          - commands/sentinel.md
          - commands/server.md
          - commands/sets.md
          - commands/sorted-sets.md
          - commands/streams.md
          - commands/strings.md
          - commands/transactions.md
          - commands/versions.md
      - Configuration: configuration.md
      - Data types: types.md
      - Scripts and functions: scripts.md
      - Databases: databases.md
      - Pub/Sub, events and client-side caching: events.md
      - Introspection commands: introspection.md
      - Storage engines and plugins: plugins.md
      - Glossary: glossary.md
  - Design:
      - Architecture overview: design/overview.md
      - The runtime: design/runtime.md
      - Versions and quorum requests: design/requests.md
      - Leaders and log groups: design/leader.md
      - Transactions and scripts: design/transactions.md
      - Data types: design/types.md
      - Blocking commands: design/blocking.md
      - Storage: design/storage.md
      - Repair: design/repair.md
      - Membership: design/membership.md
      - Several data centres: design/datacenters.md
      - Mergeable counters: design/counters.md
      - Tools: design/tools.md
      - Building and testing: design/testing.md
      - Disk and wire formats: design/formats.md
      - Dependencies: design/dependencies.md
      - The bug bank: bug-bank.md
      - Published failures of other stores: published-failures.md
