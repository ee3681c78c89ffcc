#include "server/console/batch.h"

#include <gtest/gtest.h>

namespace kindred::reply_clipper_test {

TEST(ReplyClipper, ShortensOnlyLongBulkStringsWhereverTheInputIsSplit) {
  const std::string kept = "*5\r\n$4\r\n$9\r\n\r\n$0\r\n\r\n=9\r\ntxt:\n$9\r\n\r\n";
  const std::string input = kept + "$9\r\nabcd\n$7\r\n\r\n:1\r\n";
  for (size_t step = 1; step <= input.size(); ++step) {
    console::ReplyClipper clipper(4);
    std::string output;
    for (size_t at = 0; at < input.size(); at += step) {
      clipper.feed(input.substr(at, step), &output);
    }
    EXPECT_EQ(output, kept + "%2\r\n+length\r\n:9\r\n+head\r\n$4\r\nabcd\r\n:1\r\n") << step;
  }
}

}  // namespace kindred::reply_clipper_test
