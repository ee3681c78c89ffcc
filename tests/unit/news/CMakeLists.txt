kindred_test(news_test SOURCES news_test.cc DEPENDS kindred_news)
