# Pub/Sub queries, keyspace events and cache invalidation between nodes. This module does no I/O.
kindred_room(kindred_notifications
  WARM change_feed.cc expiry_votes.cc notification_message.cc
  COLD polls.cc
  DEPENDS kindred_record)
