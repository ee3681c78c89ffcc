#include "replication/types/stream/stream_selector.h"

#include <algorithm>
#include <optional>

#include "replication/pages/page_access.h"
#include "replication/types/stream/stream_commands.h"

namespace kindred::types {

void StreamSelector::select_for_read(uint64_t now_ms) {
  add_metadata();
  if (request_.what == What::kEntries) {
    const bool is_reversed = (request_.cursor & stream_flag::kReversed) != 0;
    index_.entries(id_argument(0), id_argument(1))
        .take(entries_wanted(request_), is_reversed)
        .add_to(subset_);
  } else if (request_.what == What::kExistence) {
    subset_->add_name(group_name(stream_argument(request_, 0)));
  } else if (request_.what == What::kStreamParts) {
    add_reported();
  } else if (request_.arguments.size() > 2) {
    add_pending_range(now_ms);
  } else {  // This is the summary form of XPENDING.
    subset_->add_name(group_name(group_));
    add_owned_by_each(group_, 1);
    index_.pending(group_).take(1, /*from_end=*/true).add_to(subset_);
  }
}

void StreamSelector::select_for_write() {
  add_metadata();
  if (has_stream_flag(request_, stream_flag::kInvolvesGroups)) {
    add_groups();
  }
  switch (request_.what) {
    case What::kAddEntry:
      return add_trimmed(stream_argument(request_, 1), /*adds_entry=*/true);
    case What::kTrimEntries:
      return add_trimmed(stream_argument(request_, 0), /*adds_entry=*/false);
    case What::kRemoveEntries:
      return add_deleted(0);
    case What::kDeleteEntries:
      return add_deleted(2);
    case What::kSetLastId:
      return;
    default:
      return add_for_group_write();
  }
}

StreamId StreamSelector::id_argument(size_t index) const {
  return id_from(stream_argument(request_, index)).value_or(StreamId{});
}

// The last entry is a lower bound for the stream's last id. It is stored next to the metadata.
void StreamSelector::add_metadata() {
  subset_->add_name(metadata_name());
  index_.entries().take(1, /*from_end=*/true).add_to(subset_);
}

// Selects the entries that a trim may remove, and the first that it keeps, whose id is the cutoff.
void StreamSelector::add_trimmed(std::string_view encoded_trim, bool adds_entry) {
  StreamTrim trim;
  if (!decode(encoded_trim, &trim)) {
    return;
  }
  const size_t stored = subset_->source().count();
  const size_t length = stored + (adds_entry ? 1 : 0);
  if (has_stream_flag(request_, stream_flag::kOnlyAcknowledged)) {
    return add_trimmed_acknowledged(trim, length);
  }
  size_t over = 0;
  if (trim.by == StreamTrim::By::kLength && length > trim.length) {
    over = length - static_cast<size_t>(trim.length);
  } else if (const auto last = id_before(trim.id); last && trim.by == StreamTrim::By::kId) {
    over = index_.entries({}, *last).count();
    over = over == stored ? length : over;  // The new entry may be below the limit too.
  }
  if (const size_t removed = entries_to_trim(trim, over, length); removed > 0) {
    index_.entries().take(removed + 1).add_to(subset_);
    if (!groups_.empty()) {
      index_.entries().take(removed).visit([this](const Sibling& entry) {
        add_references(entry_id(element_of(entry)).value_or(StreamId{}));
        return true;
      });
    }
  }
}

void StreamSelector::add_trimmed_acknowledged(const StreamTrim& trim, size_t length) {
  size_t removed = 0;
  index_.entries({}, read_by_all_).visit([&](const Sibling& entry) {
    const StreamId id = entry_id(element_of(entry)).value_or(StreamId{});
    const bool is_reached = trim.reaches(id, removed, length);
    if (is_reached && !add_references(id)) {
      subset_->add_name(entry_name(id));
      ++removed;
    }
    return is_reached;
  });
}

void StreamSelector::add_deleted(size_t first_id) {
  for (size_t i = first_id; i < request_.arguments.size(); ++i) {
    subset_->add_name(entry_name(id_argument(i)));
    add_references(id_argument(i));
  }
}

void StreamSelector::add_groups() {
  index_.groups().add_to(subset_);
  index_.groups().visit([this](const Sibling& group) {
    groups_.emplace_back(element_of(group).name.substr(group_name({}).size()));
    read_by_all_ = std::min(read_by_all_, last_delivered(element_of(group)));
    return true;
  });
}

bool StreamSelector::add_references(const StreamId& id) {
  bool is_pending = false;
  for (const std::string& group : groups_) {
    pages::charge_work(0, group.size());
    subset_->source().visit_versions(pending_name(group, id), [&](const Sibling& version) {
      subset_->add_element(version);
      is_pending = true;
    });
  }
  return is_pending;
}

void StreamSelector::add_for_group_write() {
  const What what = request_.what;
  std::optional<StreamId> delivered;
  subset_->source().visit_versions(group_name(group_), [&](const Sibling& version) {
    delivered = delivered.value_or(last_delivered(element_of(version)));
    subset_->add_element(version);
  });
  // Creating a group removes what an earlier group with its name may have left behind.
  if (what == (delivered ? What::kDestroyGroup : What::kCreateGroup)) {
    index_.consumers(group_).add_to(subset_);
    index_.pending(group_).add_to(subset_);
  } else if (what == What::kAcknowledge) {
    for (size_t i = 2; i < request_.arguments.size(); ++i) {
      subset_->add_name(pending_name(group_, id_argument(i)));
    }
  } else if (delivered && what != What::kCreateGroup && what != What::kSetGroupId) {
    add_for_consumer_write(*delivered);
  }
}

void StreamSelector::add_for_consumer_write(const StreamId& delivered) {
  subset_->add_name(consumer_name(group_, consumer_));
  switch (request_.what) {
    case What::kDeleteConsumer:
      return add_owned(index_.owned(group_, consumer_), SIZE_MAX);
    case What::kReadGroup:
      return request_.arguments.size() > 3 ? add_history() : add_undelivered(delivered);
    case What::kClaim:
      for (size_t i = 4; i < request_.arguments.size(); ++i) {
        subset_->add_name(entry_name(id_argument(i)));
        subset_->add_name(pending_name(group_, id_argument(i)));
      }
      return;
    case What::kClaimNext:
      return add_claimable();
    default:
      return;
  }
}

void StreamSelector::add_undelivered(const StreamId& delivered) {
  const auto from = id_after(delivered);
  if (!from) {
    return;
  }
  const VisibleElements entries = index_.entries(*from).take(entries_wanted(request_));
  if (entries.empty()) {
    return;
  }
  entries.add_to(subset_);
  index_.entries().take(1).add_to(subset_);  // The entries-read counter depends on the first id.
  // If XGROUP SETID has moved the group back, there may be pending entries to replace.
  if (!index_.pending(group_, *from).empty()) {
    entries.visit([this](const Sibling& entry) {
      subset_->add_name(pending_name(group_, entry_id(element_of(entry)).value_or(StreamId{})));
      return true;
    });
  }
}

void StreamSelector::add_history() {
  const auto from = id_after(id_argument(3));
  const IndexRange ranks = from ? index_.owned(group_, consumer_, *from) : IndexRange{};
  const size_t count = std::min(ranks.count, entries_wanted(request_));
  add_owned(ranks, count);
  for (const Sibling& pending : subset_->source().secondary().range(ranks.first, count)) {
    add_entry_of(pending);
  }
}

// Selects the pending entries that XAUTOCLAIM may examine, and one more for the next cursor.
void StreamSelector::add_claimable() {
  StreamClaim claim;
  if (!decode(stream_argument(request_, 3), &claim) || claim.count <= 0) {
    return;
  }
  const size_t examined = std::min(static_cast<size_t>(claim.count), subset_->source().size()) *
                          (claim.idle_min_ms > 0 ? StreamClaim::kAttemptsPerEntry : 1);
  const VisibleElements candidates = index_.pending(group_, claim.from);
  candidates.take(examined + 1).add_to(subset_);
  candidates.take(examined).visit([this](const Sibling& pending) {
    add_entry_of(pending);
    return true;
  });
}

void StreamSelector::add_pending_range(uint64_t now_ms) {
  subset_->add_name(group_name(group_));
  PendingRange range;
  if (!decode(request_.arguments[2], &range) || range.count <= 0) {
    return;
  }
  int64_t left = range.count;
  const auto select = [&](const Sibling& stored) {
    if (const auto pending = pending_of(element_of(stored));
        pending && range.matches(*pending, now_ms)) {
      subset_->add_element(stored);
      --left;
    }
    return left > 0;
  };
  if (!range.consumer) {
    index_.pending(group_, range.from, range.to).visit(select);
  } else if (IndexRange ranks = index_.owned(group_, *range.consumer, range.from, range.to);
             ranks.count > 0) {
    subset_->source().secondary().visit(
        ranks.first, [&](const Sibling& stored) { return select(stored) && --ranks.count > 0; });
  }
}

void StreamSelector::add_reported() {
  const auto detail = static_cast<StreamDetail>(request_.cursor);
  index_.entries().take(entries_wanted(request_)).add_to(subset_);
  if (detail == StreamDetail::kConsumers) {
    subset_->add_name(group_name(group_));
    index_.consumers(group_).add_to(subset_);
  } else if (detail != StreamDetail::kStream) {
    index_.groups().visit([&](const Sibling& group) {
      subset_->add_element(group);
      if (detail == StreamDetail::kFull) {
        const std::string_view name = element_of(group).name.substr(group_name({}).size());
        index_.consumers(name).add_to(subset_);
        add_owned_by_each(name, entries_wanted(request_));
      }
      return true;
    });
  }
}

void StreamSelector::add_owned_by_each(std::string_view group, size_t wanted) {
  const IndexRange all = index_.owned(group);
  for (size_t rank = all.first; rank < all.first + all.count;) {
    const Sibling first = subset_->source().secondary().at(rank);
    const IndexRange ranks =
        index_.owned(group, pending_of(element_of(first)).value_or(PendingEntry{}).consumer);
    add_owned(ranks, wanted);
    rank += std::max<size_t>(ranks.count, 1);
  }
}

void StreamSelector::add_owned(IndexRange ranks, size_t wanted) {
  subset_->add_ranks(subset_->source().secondary(), ranks.first, std::min(ranks.count, wanted));
}

void StreamSelector::add_entry_of(const Sibling& pending) {
  subset_->add_name(entry_name(pending_of(element_of(pending)).value_or(PendingEntry{}).id));
}

}  // namespace kindred::types
