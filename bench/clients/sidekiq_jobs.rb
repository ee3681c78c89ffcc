# The Sidekiq clients of bench/apps.py. Sidekiq loads this file as a worker; `sidekiq_jobs.rb COUNT` is a producer.
require "sidekiq"

PRODUCER_THREADS = 5
REPORT_EVERY_S = 0.02
DONE = Queue.new
$stdout.sync = true
Redis.silence_deprecations = true

class Job
  include Sidekiq::Worker

  def perform(_payload)
    DONE << true
  end
end

# Reports that this process is connected, and waits for the start signal.
def ready
  started = Queue.new
  trap("USR2") { started << true }
  Sidekiq.redis(&:ping)
  puts "ready"
  started.pop
end

Thread.new do
  loop do
    sleep REPORT_EVERY_S
    $stdout.write("done #{DONE.size}\n") unless DONE.empty?
  end
end

Sidekiq.configure_server do |config|
  config.logger.level = Logger::WARN
  config.error_handlers << proc { exit!(1) }
  config.on(:startup) { ready }
end

if $PROGRAM_NAME == __FILE__
  Thread.abort_on_exception = true
  jobs_per_thread = Integer(ARGV[0]).fdiv(PRODUCER_THREADS).ceil
  ready
  Array.new(PRODUCER_THREADS) { Thread.new { jobs_per_thread.times { Job.perform_async("x" * 100) } } }.each(&:join)
end
