# The application of ../application.ts with Rails' ActiveRecord. Its workers are threads, as in Puma.
# The unpacked Ruby would also search the directories of the machine's Ruby.
$LOAD_PATH.reject! { |path| path.start_with?("/usr/lib/", "/usr/local/lib/") }
require "active_record"
require "pg"
require "yaml"

ActiveRecord::Base.establish_connection(YAML.safe_load(ENV.fetch("DSN")))

class Order < ActiveRecord::Base
end

def request(reference)
  Order.transaction { Order.find(Order.create!(reference: reference).id) }
ensure
  # Rails does this at the end of each request.
  ActiveRecord::Base.connection_handler.clear_active_connections!(:all)
end

def now_ms = (Time.now.to_f * 1000).to_i

def work(worker)
  0.step do |number|
    reference, began, failure = "#{ENV.fetch("NAME")}-#{worker}-#{number}", now_ms, ""
    begin
      request(reference)
    rescue StandardError => error
      failure = "#{error.class}: #{error.message}".split.join(" ")
    end
    $stdout.write("#{[worker, reference, began, now_ms, failure].join("\t")}\n")
    sleep(Integer(ENV.fetch("PAUSE_MS")) * (0.5 + rand) / 1000)
  end
end

$stdout.sync = true
puts "ActiveRecord #{ActiveRecord.version}, pg #{PG::VERSION}"
Array.new(Integer(ENV.fetch("WORKERS"))) { |worker| Thread.new { work(worker) } }.each(&:join)
