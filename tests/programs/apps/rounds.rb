# Keeps a program running before, during and after the failure of its node.
$stdout.sync = true
ROUNDS_PER_PHASE = 50

def rounds
  left = ROUNDS_PER_PHASE
  (1..).each do |number|
    puts "midway" if number == ROUNDS_PER_PHASE
    yield number
    return number if File.exist?("enough")

    sleep 1 / ENV["ROUNDS_PER_S"].to_f if ENV["ROUNDS_PER_S"]
    left -= 1 if File.exist?("killed")
    return number if left.zero?
  end
end
