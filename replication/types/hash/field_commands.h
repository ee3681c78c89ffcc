#pragma once

#include <cstdint>
#include <span>

#include "replication/types/data_type.h"

namespace kindred::types {

// These functions execute the requests of field_requests.h on a packed hash, or on a subset of a
// paged one. They follow the rules of DataType::read() and DataType::write().

/// Executes kFieldExpiries.
[[nodiscard]] Outcome read_field_expiries(const ElementRequest& request, const State& state,
                                          uint64_t now_ms);
/// Encodes `fields`, which are those of `state`, as described at field_expiries_in().
[[nodiscard]] Outcome encode_whole_hash(std::span<const Element> fields, const State& state);

/// Executes kExpireFields.
[[nodiscard]] Outcome expire_fields(const ElementRequest& request, State* state, uint64_t now_ms);
/// Executes kSetFields.
[[nodiscard]] Outcome set_fields(const ElementRequest& request, State* state, uint64_t now_ms,
                                 const MutationLimits& limits);
/// Writes values without changing their TTLs, as HINCRBY does.
void put_fields_keeping_ttls(std::span<const Element> fields, State* state, uint64_t now_ms,
                             const MutationLimits& limits);

/// Returns whether the items are pairs, optionally followed by a valid expiry time for each.
[[nodiscard]] bool has_valid_field_expiries(std::span<const std::string_view> items);
/// Applies the expiry times in such items to the fields that have just been written from them.
void apply_field_expiries(std::span<const std::string_view> items, State* state, uint64_t now_ms);

/// Returns whether the operation is a kRemoveExpiredFields request.
[[nodiscard]] bool removes_expired_fields(const Operation& operation);
/// Computes such an operation, which unlike others also applies to a key that clients do not see.
/// `omitted` must count all fields that are not retired.
[[nodiscard]] Mutation remove_expired_fields(const Operation& operation, State state,
                                             const OmittedElements& omitted, uint64_t now_ms);

}  // namespace kindred::types
