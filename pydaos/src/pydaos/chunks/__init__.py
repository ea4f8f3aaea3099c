"""Chunk cache: immutable values by key, shared by any number of processes, within a quota and with deadlines.

`pydaos.lmcache` is its user; nothing here knows LMCache.

| module | has |
|---|---|
| `cache` | lookups, loads, stores and deletions in batches, each with a deadline |
| `quota` | reservation and eviction, in transactions |
| `records` | the stored format, and fetches, updates and punches of it |
| `lane` | threads that run coroutines over a DAOS event queue; staging buffers |
"""
