#include "server/session/worker_scripts.h"

#include <algorithm>
#include <utility>

#include "server/lua/script_bugs.h"
#include "server/session/hub.h"
#include "server/session/script_session.h"
#include "server/session/token.h"

namespace kindred {

namespace {

bool are_of_one_client(ClientToken a, ClientToken b) {
  return TokenParts::unpack(a).session == TokenParts::unpack(b).session;
}

}  // namespace

WorkerScripts::WorkerScripts(SessionHub& hub, std::shared_ptr<ScriptStore> store,
                             std::shared_ptr<LibraryStore> libraries, ScriptEngine::Log log)
    : hub_(hub),
      store_(std::move(store)),
      libraries_(std::move(libraries)),
      engine_(std::move(log)) {}

WorkerScripts::~WorkerScripts() = default;

const std::string& WorkerScripts::sha_of(std::string_view body) {
  constexpr size_t kKeptBytesMax = 64 << 10;
  if (body.empty() || body != last_body_) {
    last_sha_ = sha1_hex(body);
    last_body_ = body.size() <= kKeptBytesMax ? body : std::string_view();
  }
  return last_sha_;
}

void WorkerScripts::note_writer(const std::string& id) {
  constexpr size_t kWritersMax = 10'000;
  if (writers_.size() == kWritersMax) {
    writers_.clear();
  }
  writers_.insert(id);
}

void WorkerScripts::begin_busy(const Busy& busy) {
  if (std::ranges::find(busy_, busy) != busy_.end()) {
    return;
  }
  busy_.push_back(busy);
  hub_.service().run_at_hubs([own = &hub_, busy](SessionHub& hub) {
    if (&hub != own) {
      hub.scripts().busy_.push_back(busy);
    }
  });
}

void WorkerScripts::end_busy(uint64_t client_id, std::optional<uint32_t> sequence) {
  const auto has_ended = [client_id, sequence](const Busy& busy) {
    return busy.client_id == client_id && busy.sequence == sequence.value_or(busy.sequence);
  };
  if (std::erase_if(busy_, has_ended) == 0) {
    return;
  }
  hub_.service().run_at_hubs([own = &hub_, has_ended](SessionHub& hub) {
    if (&hub != own) {
      std::erase_if(hub.scripts().busy_, has_ended);
    }
  });
}

WorkerScripts::Place* WorkerScripts::take_place() {
  if (!free_places_.empty()) {
    Place* const place = free_places_.back();
    free_places_.pop_back();
    return place;
  }
  ScriptRunner* const runner = engine_.make_runner();
  if (runner == nullptr) {
    return nullptr;
  }
  places_.push_back(std::make_unique<Place>(Place{runner, std::make_unique<ScriptSession>(hub_)}));
  return places_.back().get();
}

void WorkerScripts::give_back(Place* place) {
  engine_.clean(*place->runner);
  free_places_.push_back(place);
}

bool WorkerScripts::enter_line(uint64_t key_hash, ClientToken token, RunningScript* script) {
  Line& line = lines_[key_hash];
  line.push_back({token, hub_.service().mono_us(), script});
  return line.size() == 1;
}

bool WorkerScripts::has_turn(uint64_t key_hash, ClientToken token) const {
  const auto found = lines_.find(key_hash);
  return found != lines_.end() && found->second.front().token == token;
}

void WorkerScripts::end_long_waits(uint64_t key_hash) {
  constexpr uint64_t kWaitUsMax = 5'000'000;
  Line& line = lines_.at(key_hash);
  const uint64_t now_us = hub_.service().mono_us();
  for (auto next = line.begin() + 1; next != line.end() && now_us - next->since_us > kWaitUsMax;) {
    if (are_of_one_client(next->token, line.front().token)) {
      ++next;  // it would wait as long if it had not been read yet
    } else {
      hub_.answer_next_turn(next->token);
      next = line.erase(next);
    }
  }
}

void WorkerScripts::leave_line(uint64_t key_hash, ClientToken token) {
  const auto found = lines_.find(key_hash);
  if (found == lines_.end()) {
    return;
  }
  Line& line = found->second;
  const bool had_turn = line.front().token == token;
  if (const auto own = std::ranges::find(line, token, &Waiting::token); own != line.end()) {
    line.erase(own);
  }
  if (line.empty()) {
    lines_.erase(found);
  } else if (had_turn) {
    // Clients take turns, however many scripts each has sent.
    auto moved = std::stable_partition(line.begin(), line.end(), [token](const Waiting& one) {
      return !are_of_one_client(one.token, token) || KINDRED_SCRIPT_BUG(pipeline_keeps_its_turn);
    });
    for (; moved != line.end(); ++moved) {
      moved->since_us = hub_.service().mono_us();
    }
    hub_.answer_next_turn(line.front().token);
  }
}

}  // namespace kindred
