kindred_fuzzer(news_fuzzer SOURCES news_fuzzer.cc DEPENDS kindred_news)
