# What nodes tell and ask each other for their clients' sake. No I/O.
kindred_room(kindred_news
  WARM change_feed.cc expiry_votes.cc news_message.cc
  COLD polls.cc
  DEPENDS kindred_record)
