# Rails' cache store. It hides errors as misses; here they end the program.
require "active_support"
require "active_support/cache"
require "active_support/core_ext/numeric/time"
require "redis"
require_relative "rounds"

def same(seen, wanted)
  raise "#{seen.inspect} instead of #{wanted.inspect}" unless seen == wanted
end

Redis.silence_deprecations = true
cache = ActiveSupport::Cache.lookup_store(
  :redis_cache_store, url: ENV.fetch("REDIS_URL"), namespace: "shop", reconnect_attempts: 3,
  read_timeout: 30, write_timeout: 30, error_handler: ->(exception:, **) { raise exception }
)

count = rounds do |number|
  cache.fetch("page/#{number}", expires_in: 1.hour) { { number: number } }
  parts = { "head/#{number}" => number, "body/#{number}" => "text" * 1000 }
  cache.write_multi(parts)
  same cache.read_multi(*parts.keys), parts
end
(1..count).each { |number| same cache.read("page/#{number}"), { number: number } }
same cache.write("page/1", "another", unless_exist: true), false
same [cache.increment("visits", 5, expires_in: 1.hour), cache.decrement("visits")], [5, 4]
cache.delete_matched("page/*")
same [cache.exist?("page/1"), cache.exist?("head/1")], [false, true]
cache.clear
same cache.redis.keys, []
puts "#{count} pages, none lost"
