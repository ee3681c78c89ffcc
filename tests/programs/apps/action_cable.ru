# A chat room on Action Cable, without the rest of Rails.
require "logger"
require "active_support/all"
require "action_dispatch"
require "action_cable"

$stdout.sync = true

class ::RoomChannel < ActionCable::Channel::Base
  def subscribed
    stream_from "room"
  end

  def speak(data)
    data["lines"].each { |line| ActionCable.server.broadcast("room", { from: data["from"], line: line }) }
  end
end

config = ActionCable.server.config
config.cable = { adapter: "redis", url: ENV.fetch("REDIS_URL") }.with_indifferent_access
config.logger = Logger.new($stdout, level: :warn)
config.disable_request_forgery_protection = true
run ActionCable.server
