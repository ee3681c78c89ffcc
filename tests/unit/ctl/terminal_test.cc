#include <gtest/gtest.h>

#include <clocale>
#include <sstream>

#include "server/tools/terminal/terminal.h"

namespace kindred::terminal {
namespace {

TEST(Terminal, EscapesWhatCouldControlOrDeceive) {
  ASSERT_NE(std::setlocale(LC_CTYPE, "C.UTF-8"), nullptr);
  EXPECT_EQ(printable(std::string("\033[2J\r\0\\\x7f", 8)), R"(\x1b[2J\x0d\x00\x5c\x7f)");
  EXPECT_EQ(printable("\xc2\x9b\xe2\x80\x8f\xff\xe2\x80"), R"(\xc2\x9b\xe2\x80\x8f\xff\xe2\x80)");
  EXPECT_EQ(printable("é日本"), "é日本");
  EXPECT_EQ(printed_width("é日本"), 5U);
  EXPECT_EQ(printable("日本語日本語", 8), "日...語");
  std::setlocale(LC_CTYPE, "C");
  EXPECT_EQ(printable("é"), R"(\xc3\xa9)");
}

TEST(Terminal, TablesFitAndKeepTheEndsOfNames) {
  Table table({{"NODE", Table::Kind::kName},
               {"ZONE", Table::Kind::kName},
               {"STATE", Table::Kind::kWord},
               {"KEYS"}});
  for (int node = 10; node < 40; ++node) {
    table.add({std::string(200, 'n') + std::to_string(node), std::string(node, '\n'),
               "bootstrapping", "12.3M"});
  }
  for (const size_t width : {40, 79, 80, 120}) {
    std::istringstream lines(table.text(width));
    std::string line;
    std::getline(lines, line);
    for (int node = 10; node < 40; ++node) {
      ASSERT_TRUE(std::getline(lines, line));
      EXPECT_LE(line.size(), width);
      EXPECT_NE(line.find(std::to_string(node) + "  "), std::string::npos) << line;
      EXPECT_TRUE(width < 80 || line.ends_with("bootstrapping  12.3M")) << line;
    }
  }
}

TEST(Terminal, WrappingKeepsCommandsOnOneLine) {
  EXPECT_EQ(wrapped("* ", "Then run `RING DRAIN`, please.", 20),
            "* Then run\n  `RING DRAIN`,\n  please.\n");
}

TEST(Terminal, QuantitiesStayShort) {
  EXPECT_EQ(format_bytes(1536), "1.5 KB");
  EXPECT_EQ(format_bytes(UINT64_MAX), "16.0 EB");
  EXPECT_EQ(format_count(9999), "9999");
  EXPECT_EQ(format_count(999'999), "1.0M");
}

}  // namespace
}  // namespace kindred::terminal
