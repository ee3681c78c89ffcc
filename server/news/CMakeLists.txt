# What nodes tell and ask each other for their clients' sake. No I/O.
kindred_library(kindred_news SOURCES change_feed.cc expiry_votes.cc news_message.cc polls.cc DEPENDS kindred_record)
