# Sidekiq's jobs. Run alone, it queues some; with "later", it schedules one that fails at first.
require "sidekiq"
require_relative "rounds"

Redis.silence_deprecations = true
if ENV["SENTINEL_PORTS"]
  sentinels = ENV["SENTINEL_PORTS"].split(",").map { |port| { host: "127.0.0.1", port: port.to_i } }
  Sidekiq.redis = { url: "redis://jobs", sentinels: sentinels, role: :master }
end

# Reports each connection that breaks during a BRPOP, even if the client then repeats the command.
module ReportsBrokenPops
  def write(command)
    @is_popping = command.first.to_s == "brpop"
    super
  end

  def read
    super
  rescue Redis::BaseConnectionError
    $stdout.write("broken 1\n") if @is_popping
    raise
  end
end

Sidekiq.configure_server do |config|
  Redis::Client.prepend(ReportsBrokenPops)
  config.options[:poll_interval_average] = 0.5
  config.on(:startup) { puts "working" }
end

class Plain
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("done #{number}\n")
  end
end

class FailsOnce
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform
    raise "the first try fails" if Sidekiq.redis { |redis| redis.incr("tries") } == 1

    puts "the scheduled job was retried"
  end
end

if ARGV == ["later"]
  FailsOnce.perform_in(1)
elsif $PROGRAM_NAME == __FILE__
  rounds do |number|
    Plain.perform_async(number)
    puts "queued #{number}"
  rescue Redis::BaseError => e
    puts e.inspect, "unsure #{number}"
  end
end
