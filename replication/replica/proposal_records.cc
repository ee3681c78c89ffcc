#include "replication/replica/proposal_records.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "replication/types/packing.h"

namespace kindred {

namespace {

constexpr uint8_t kProposalFormat = 1;
/// The same, but that some entries' records are empty there. These are the siblings before the
/// last, in their order: so none of them is copied.
constexpr uint8_t kFormatWithLarge = 2;

bool lies_beside(const RangeEntry& entry) {
  return entry.record.size() >= kLargeValueBytes;
}

template <typename T, typename PutOne>
void put_all(std::string* out, std::span<const T> all, PutOne put_one) {
  put(out, static_cast<uint32_t>(all.size()));
  std::ranges::for_each(all, put_one);
}

template <typename TakeOne>
auto take_all(Taker& taker, TakeOne take_one) {
  std::vector<decltype(take_one())> all;
  for (auto left = taker.take<uint32_t>(); left > 0 && taker.ok(); --left) {
    all.push_back(take_one());
  }
  return all;
}

}  // namespace

State record_of(const Proposal& proposal) {
  std::string bytes;
  std::string* const out = &bytes;
  const auto put_number = [out](uint64_t number) { put(out, number); };
  const VoteCount& count = proposal.count;
  const auto beside = static_cast<Stamp>(std::ranges::count_if(proposal.entries, lies_beside));
  put(out, beside == 0 ? kProposalFormat : kFormatWithLarge);
  for (const uint64_t number :
       {proposal.id, proposal.epoch, proposal.rounds.committed, proposal.rounds.clean, count.guards,
        count.declined, count.ayes, count.noes}) {
    put_number(number);
  }
  put(out, proposal.durability);
  for (const VoterQuorum& quorum : {proposal.of_old, proposal.of_new}) {
    put(out, quorum.voters);
    put(out, quorum.needed);
  }
  put_all(out, proposal.voters, put_number);
  put_all(out, proposal.entries, [out](const RangeEntry& entry) {
    put(out, entry.key.hash);
    put(out, entry.key.slot);
    put(out, entry.key.partition);
    put_bytes(out, entry.key.key);
    put_bytes(out, lies_beside(entry) ? std::string_view() : entry.record);
  });
  put_all(out, proposal.follows, put_number);
  put_all(out, proposal.bases, [out](const Basis& basis) {
    put(out, basis.entry);
    put(out, basis.dot.stamp);
    put(out, basis.dot.actor);
  });
  State record;
  record.context.raise(proposal.dot.actor, proposal.dot.stamp);
  const auto add = [&](Value value) {
    const Stamp stamp = proposal.dot.stamp - beside + record.siblings.size();
    Sibling& sibling = record.siblings.emplace_back();
    sibling.dot = {stamp, proposal.dot.actor};
    sibling.value = std::move(value);
  };
  for (const RangeEntry& entry : proposal.entries) {
    if (lies_beside(entry)) {
      add(Value::kept(entry.record));
    }
  }
  add(Value::adopted(std::move(bytes)));
  return record;
}

std::shared_ptr<const KeptProposal> read_proposal(const State& record) {
  if (record.siblings.empty()) {
    return nullptr;
  }
  Taker taker(record.siblings.back().value.bytes());
  const auto take_number = [&taker] { return taker.take<uint64_t>(); };
  Proposal proposal;
  VoteCount& count = proposal.count;
  proposal.dot = record.siblings.back().dot;
  taker.expect(taker.take<uint8_t>() ==
               (record.siblings.size() == 1 ? kProposalFormat : kFormatWithLarge));
  for (uint64_t* number :
       {&proposal.id, &proposal.epoch, &proposal.rounds.committed, &proposal.rounds.clean,
        &count.guards, &count.declined, &count.ayes, &count.noes}) {
    *number = take_number();
  }
  proposal.durability = taker.take<Durability>();
  for (VoterQuorum* quorum : {&proposal.of_old, &proposal.of_new}) {
    quorum->voters = take_number();
    quorum->needed = taker.take<uint8_t>();
  }
  const auto voters = take_all(taker, take_number);
  size_t beside = 0;
  const auto entries = take_all(taker, [&] {
    RangeEntry entry;
    entry.key.hash = taker.take<uint64_t>();
    entry.key.slot = taker.take<uint16_t>();
    entry.key.partition = taker.take<uint16_t>();
    entry.key.key = taker.take_bytes();
    entry.record = taker.take_bytes();
    if (entry.record.empty() && beside + 1 < record.siblings.size()) {
      entry.record = record.siblings[beside++].value.bytes();
    }
    return entry;
  });
  const auto follows = take_all(taker, take_number);
  const auto bases = take_all(taker, [&] {
    return Basis{taker.take<uint32_t>(), Dot{take_number(), take_number()}};
  });
  if (!taker.ok() || !taker.at_end() || entries.empty() || voters.size() > kVotersMax ||
      (!follows.empty() && follows.size() != entries.size())) {
    return nullptr;
  }
  proposal.voters = voters;
  proposal.entries = entries;
  proposal.follows = follows;
  proposal.bases = bases;
  return std::make_shared<KeptProposal>(0, proposal);
}

KeyRef ProposalKeys::take(uint16_t partition, const KeyPartitions& partitions) {
  KeyRef key = KeyRef::proposal(partition, partitions, 0);
  auto next = taken_.lower_bound({key.partition, 0});
  for (; next != taken_.end() && *next == std::pair(key.partition, key.hash); ++next) {
    ++key.hash;
  }
  taken_.emplace_hint(next, key.partition, key.hash);
  return key;
}

}  // namespace kindred
