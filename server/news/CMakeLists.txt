# Pub/Sub queries, keyspace events and cache invalidation between nodes. This module does no I/O.
kindred_room(kindred_news
  WARM change_feed.cc expiry_votes.cc news_message.cc
  COLD polls.cc
  DEPENDS kindred_record)
