#pragma once

#include <utility>
#include <vector>

#include "replication/membership/messages.h"
#include "replication/ring/claim.h"

namespace kindred::membership_test {

inline membership::Member sample_member(NodeId id) {
  membership::Member member;
  member.id = id;
  member.directory = id + 1000;
  member.name = "node-" + std::to_string(id);
  member.client_address = {"127.0.0.1", static_cast<uint16_t>(7000 + id)};
  member.peer_address = {"127.0.0.1", static_cast<uint16_t>(17000 + id)};
  member.zone = "default";
  return member;
}

inline std::shared_ptr<const membership::ClusterConfig> sample_config() {
  auto cluster_config = std::make_shared<membership::ClusterConfig>();
  cluster_config->cluster_id = 77;
  cluster_config->epoch = 1;
  std::vector<ClaimMember> claims;
  for (NodeId id = 1; id <= 3; ++id) {
    cluster_config->members.push_back(sample_member(id));
    claims.push_back({id, 1, "default"});
  }
  cluster_config->ring = BalancedClaim().place(nullptr, claims, {8, 3});
  cluster_config->flush_stamp = 12345;
  cluster_config->tag_keys.push_back({1, {9, 8, 7}});
  return cluster_config;
}

inline membership::Hello sample_hello() {
  return {{1, 1001, 0},
          false,
          {"127.0.0.1", 17002},
          sample_member(1),
          {{"127.0.0.1", 17002}, {"::1", 17003}},
          {2, 1002, {"127.0.0.1", 17002}},
          membership::Joining::kOnRequest,
          77,
          {{"write-quorum", "2"}}};
}

inline membership::SwimMessage sample_ping() {
  membership::SwimMessage message;
  message.kind = membership::SwimKind::kPing;
  message.sequence = 5;
  message.subject = 2;
  message.incarnation = 3;
  message.flags = 1;
  message.rumours = {{2, 4, membership::SwimState::kSuspect, 1},
                     {3, 1, membership::SwimState::kAlive, 0}};
  return message;
}

inline membership::SwimMessage sample_digest() {
  membership::SwimMessage message;
  message.kind = membership::SwimKind::kDigest;
  message.incarnation = 3;
  for (uint64_t bucket = 0; bucket < membership::Swim::kBuckets; ++bucket) {
    message.digests.push_back(bucket * 0x0101010101010101);
  }
  return message;
}

inline membership::SwimMessage sample_exchange() {
  membership::SwimMessage message = sample_ping();
  message.kind = membership::SwimKind::kExchange;
  message.buckets = 0x80000001;
  return message;
}

inline std::vector<membership::MembershipMessage> sample_messages() {
  const membership::Sender sender{1, 1001, 77};
  return {
      sample_hello(),
      membership::ConfigOffer{sender, sample_config()},
      membership::ConfigRequest{sender},
      membership::Gossip{sender, 1'700'000'000'000, {1, 2}, sample_ping()},
      membership::Gossip{sender, 1'700'000'000'000, {1, 2}, sample_digest()},
      membership::Gossip{sender, 1'700'000'000'000, {1, 2}, sample_exchange()},
      membership::SurveyMessage{sender, {1, 9}, survey::Request{6, survey::Topic::kStamp, "query"}},
      membership::SurveyMessage{sender, {1, 9}, survey::Reply{6, survey::Topic::kStamp, "answer"}},
      membership::Prepare{sender, {1, 2}, {3, 1}},
      membership::Prepared{sender, {1, 2}, {3, 1}, {}, nullptr},
      membership::Prepared{sender, {1, 2}, {3, 1}, {2, 4}, sample_config()},
      membership::Accept{sender, {1, 2}, {3, 1}, sample_config()},
      membership::Accepted{sender, {1, 2}, {3, 1}},
      membership::Refused{sender, {1, 2}, {3, 1}, {4, 2}},
      membership::ProgressReport{sender, {5, {0, 1, 7}, true, 2}},
      membership::JoinRequest{sender, 8, 77, sample_member(4), true},
      membership::JoinReply{sender, 8, "ERR no", 3},
      membership::Goodbye{sender},
      membership::AddressUpdate{
          sender, {1, 2}, {{{2, 3, {"10.0.0.2", 17002}, {"10.0.0.2", 7002}}}}, 9, true}};
}

inline membership::NodeRecord sample_record() {
  return {1,
          1001,
          "willow",
          {2, 1002, {"127.0.0.1", 17002}},
          sample_config(),
          -12,
          true,
          {{1, 2}, {3, 1}, {2, 4}, sample_config()},
          true};
}

}  // namespace kindred::membership_test
