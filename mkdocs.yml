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
  - How-to guides:
      - Connecting clients: clients.md
      - Running Redis applications: programs.md
      - Migrating from and to Redis: migration.md
      - Using an existing redis.conf: redis-conf.md
      - Handling concurrent writes: versions.md
      - Configuring keyspaces: keyspaces.md
      - Running a cache: caching.md
      - Running in several data centres: datacenters.md
      - Sizing a cluster: sizing.md
      - Running and monitoring a service: service.md
      - Finding hot and large keys: hot-keys.md
      - Running in containers: containers.md
      - Securing a cluster: security.md
      - Sentinel clients: sentinel.md
      - Using a proxy: proxies.md
      - Finding nodes through DNS: discovery.md
      - The web console: console.md
      - Using kindred-ctl: kindred-ctl.md
      - Operating a cluster: operations.md
      - The cluster report: report.md
      - Backup and restore: backup.md
      - Disaster runbooks: runbooks.md
      - Recovering from disk failures: disks.md
      - Testing under faults: fault-testing.md
  - Reference:
      - Differences from Redis: differences.md
      - Guarantees: guarantees.md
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
      - Versions and causality: design/versions.md
      - Quorum reads and writes: design/requests.md
      - Leaders: design/leader.md
      - Log groups: design/log-groups.md
      - Transactions: design/transactions.md
      - Two-phase commit: design/two-phase-commit.md
      - Atomic commands across sites: design/site-consistency.md
      - Script execution: design/scripts.md
      - Collection types: design/types.md
      - Hash field TTLs: design/field-ttls.md
      - Large collections: design/large-collections.md
      - Large values: design/large-values.md
      - Large requests: design/large-requests.md
      - Blocking commands: design/waiting.md
      - Notifications: design/notifications.md
      - Databases: design/databases.md
      - Sentinel: design/sentinel.md
      - Keyspaces and resolvers: design/keyspaces.md
      - Key colocation: design/colocation.md
      - Taking backups: design/backups.md
      - Cluster formation: design/cluster-formation.md
      - Partition assignment: design/claim.md
      - Ring changes: design/ring-changes.md
      - Failure detection: design/gossip.md
      - Several data centres: design/datacenters.md
      - Writes without a leader: design/leaderless-writes.md
      - Distance: design/distance.md
      - Changing addresses: design/addresses.md
      - Hinted handoff: design/hints.md
      - Repair between sites: design/site-repair.md
      - Health and draining: design/health.md
      - Hot and large keys: design/hot-keys.md
      - The cluster report: design/report.md
      - Web console: design/console.md
      - kindred-ctl: design/kindred-ctl.md
      - Anti-entropy: design/anti-entropy.md
      - Startup after a crash: design/startup.md
      - Tombstone reaping: design/reaping.md
      - Eviction: design/eviction.md
      - Threads and event loops: design/runtime.md
      - Secrets and logs: design/secrets-and-logs.md
      - Memory, CPU and descriptor limits: design/resources.md
      - Overload: design/overload.md
      - Storage engines: design/engines.md
      - Disk failures: design/disks.md
      - Restoring backups: design/restore.md
      - WAN traffic: design/wan-traffic.md
      - Upgrades: design/upgrades.md
      - Disk and wire formats: design/formats.md
      - RDB support: design/rdb.md
      - Live import: design/live-import.md
      - Performance: design/performance.md
      - Build and test stages: design/build.md
      - Dependencies: design/dependencies.md
      - The simulator: design/simulator.md
      - The bug bank: bug-bank.md
      - Published failures of other stores: published-failures.md
      - Regression cases: design/regression-cases.md
