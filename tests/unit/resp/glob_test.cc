#include "protocol/resp/glob.h"

#include <gtest/gtest.h>

#include <random>
#include <span>
#include <string>
#include <vector>

namespace kindred {
namespace {

struct Case {
  const char* pattern;
  const char* text;
  bool matches;
};

TEST(Glob, MatchesAsKeysDoes) {
  const Case cases[] = {
      {"*", "anything", true},
      {"*", "", true},
      {"", "", true},
      {"", "a", false},
      {"h?llo", "hello", true},
      {"h?llo", "hllo", false},
      {"h*llo", "hllo", true},
      {"h*llo", "heeeello", true},
      {"h*llo", "hell", false},
      {"h[ae]llo", "hallo", true},
      {"h[ae]llo", "hillo", false},
      {"h[^e]llo", "hallo", true},
      {"h[^e]llo", "hello", false},
      {"h[a-b]llo", "hbllo", true},
      {"h[b-a]llo", "hallo", true},
      {"h[a-b]llo", "hcllo", false},
      {"\\*", "*", true},
      {"\\*", "a", false},
      {"a\\", "a\\", true},
      {"[\\]]", "]", true},
      {"[]", "]", false},
      {"[^]", "a", true},
      {"[abc", "b", true},
      {"[abc", "d", false},
      {"[a-", "-", true},
      {"[a-", "a", true},
      {"a*b*c", "aXbXbXc", true},
      {"a*b*c", "aXbXbX", false},
      {"*a", "aaa", true},
      {"**a**", "bab", true},
      {"?*", "", false},
      {"*[0-9]", "key7", true},
      {"*\\?", "what?", true},
      {"user:*:name", "user::name", true},
      {"H", "h", false},
      {"a**", "a", true},
  };
  for (const Case& c : cases) {
    EXPECT_EQ(resp::glob_match(c.pattern, c.text), c.matches) << c.pattern << " on " << c.text;
  }
}

TEST(Glob, CanIgnoreCase) {
  EXPECT_TRUE(resp::glob_match("HeL*", "hElLo", resp::GlobCase::kInsensitive));
  EXPECT_TRUE(resp::glob_match("[A-C]", "b", resp::GlobCase::kInsensitive));
  EXPECT_TRUE(resp::glob_match("[a-c]", "B", resp::GlobCase::kInsensitive));
  EXPECT_FALSE(resp::glob_match("[A-C]", "b"));
}

bool matches_by_definition(std::span<const std::string> elements, std::string_view text) {
  if (elements.empty()) {
    return text.empty();
  }
  if (elements.front() == "*") {
    return matches_by_definition(elements.subspan(1), text) ||
           (!text.empty() && matches_by_definition(elements, text.substr(1)));
  }
  return !text.empty() && resp::glob_match(elements.front(), text.substr(0, 1)) &&
         matches_by_definition(elements.subspan(1), text.substr(1));
}

TEST(Glob, AgreesWithTheDefinition) {
  const std::vector<std::string> choices = {"*", "*",    "a",    "a",   "b",
                                            "?", "[a*]", "[^a]", "\\*", "[]"};
  std::mt19937 random(1);
  for (int round = 0; round < 100'000; ++round) {
    std::vector<std::string> elements(random() % 7);
    std::string pattern;
    for (std::string& element : elements) {
      pattern += element = choices[random() % choices.size()];
    }
    std::string text(random() % 7, ' ');
    for (char& byte : text) {
      byte = "aab*"[random() % 4];
    }
    ASSERT_EQ(resp::GlobMatcher().match(pattern, text),
              matches_by_definition(elements, text) ? resp::GlobMatch::kYes : resp::GlobMatch::kNo)
        << pattern << " on " << text;
  }
}

TEST(Glob, LongPatternsTakeLinearTimeOrAreRefused) {
  const std::string half(300'000, 'a');
  const std::string text = half + half;
  const std::string star = "*";
  resp::GlobMatcher glob;
  EXPECT_EQ(glob.match(star + half + "b", text), resp::GlobMatch::kNo);
  EXPECT_EQ(glob.match(star + half + "b*", text), resp::GlobMatch::kNo);
  EXPECT_EQ(glob.match(star + half + "?b", text + "b"), resp::GlobMatch::kYes);
  EXPECT_EQ(glob.match(star + half + "?b*", text), resp::GlobMatch::kTooCostly);
  // The reserve is used up now, which affects only costly matches.
  EXPECT_EQ(glob.match(std::string(300'000, '*'), "a"), resp::GlobMatch::kTooCostly);
  EXPECT_EQ(glob.match("*:[0-9a-f][0-9a-f]??:*", "user:name:12ab:x"), resp::GlobMatch::kYes);
  EXPECT_EQ(glob.match("*b*", text), resp::GlobMatch::kNo);
}

TEST(Glob, ManyStarsTakeNoExponentialTime) {
  std::string pattern;
  for (int i = 0; i < 1000; ++i) {
    pattern += "*a";
  }
  EXPECT_FALSE(resp::glob_match(pattern + "b", std::string(10000, 'a')));
  EXPECT_TRUE(resp::glob_match(pattern, std::string(10000, 'a')));
}

}  // namespace
}  // namespace kindred
