#include "server/transfer/follow/batch_reader.h"

#include <algorithm>
#include <cstdlib>

#include "protocol/resp/ascii.h"

namespace kindred::transfer {

namespace {

/// Removes the options of an idempotent XADD, which the source has already evaluated. Returns false
/// if the entry was a duplicate, which the source replicates without an id.
bool strip_idempotency(Command* words) {
  for (size_t i = 2; i < words->size();) {
    const std::string word = resp::upper_case((*words)[i]);
    if ((word == "IDMP" || word == "IDMPAUTO") && i + 3 < words->size()) {
      const auto option = words->begin() + static_cast<ptrdiff_t>(i);
      words->erase(option, option + (word == "IDMP" ? 3 : 2));
    } else if ((word == "MAXLEN" || word == "MINID" || word == "LIMIT") && i + 1 < words->size()) {
      i += (*words)[i + 1] == "=" || (*words)[i + 1] == "~" ? 3 : 2;
    } else if (word[0] >= 'A') {
      ++i;
    } else {
      return word != "*";
    }
  }
  return true;
}

/// Prepares a command of the stream for the target. Returns false if the target does not need it.
bool adapt_for_target(Command* words) {
  const std::string& name = words->front();
  if (name == "XADD") {
    return strip_idempotency(words);
  }
  if (name == "PUBLISH") {
    return words->size() > 1 && (*words)[1] != "__sentinel__:hello";
  }
  constexpr std::string_view kIgnored[] = {"PING", "REPLCONF", "SCRIPT", "XCFGSET", "XIDMPRECORD"};
  return std::ranges::count(kIgnored, name) == 0;
}

}  // namespace

void ChangeBatch::add(Change change) {
  for (const std::string& word : change.words) {
    bytes += word.size();
  }
  changes.push_back(std::move(change));
}

ChangeBatch BatchReader::next(uint64_t limit, size_t changes_max) {
  ChangeBatch batch{changes_max};
  while (status_.ok() && !batch.is_full()) {
    resp::Request request;
    const resp::ParseStatus parsed = parser_.next(request);
    if (parsed == resp::ParseStatus::kRequest) {
      take(Command(request.args.begin(), request.args.end()), &batch);
    } else if (parsed != resp::ParseStatus::kNeedMore) {
      status_.fail("the replication stream is invalid at offset " + std::to_string(parsed_.offset) +
                   ": " + std::string(parser_.error_text()));
    } else if (!refill(limit)) {
      break;
    }
  }
  return batch;
}

bool BatchReader::refill(uint64_t limit) {
  constexpr uint64_t kChunkBytes = 32 << 10;
  const std::span<char> space = parser_.writable(kChunkBytes);
  const uint64_t allowed = limit - std::min(limit, read_offset_);
  const size_t size =
      stream_.read(space.first(std::min<uint64_t>({space.size(), kChunkBytes, allowed})));
  parser_.commit(size);
  read_offset_ += size;
  return size > 0;
}

void BatchReader::take(Command words, ChangeBatch* batch) {
  words[0] = resp::upper_case(words[0]);
  if (words[0] == "SELECT") {
    parsed_.database = std::strtoull(words.back().c_str(), nullptr, 10);
  } else if (words[0] == "MULTI" || words[0] == "EXEC") {
    is_in_transaction_ = words[0] == "MULTI";
  } else if (adapt_for_target(&words)) {
    pending_.push_back({std::move(words), parsed_.database, parsed_.offset});
  }
  parsed_.offset = read_offset_ - parser_.buffered_bytes();
  if (!is_in_transaction_) {
    for (Change& change : pending_) {
      batch->add(std::move(change));
    }
    pending_.clear();
    returned_ = parsed_;
  }
}

}  // namespace kindred::transfer
