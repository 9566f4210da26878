require "rails"
require "action_controller/railtie"

class Shop < Rails::Application
  config.root = __dir__
  config.load_defaults "#{Rails::VERSION::MAJOR}.#{Rails::VERSION::MINOR}"
  config.eager_load = true
  config.force_ssl = true
  config.logger = Logger.new($stdout)
  config.secret_key_base = "only for tests"
end

run Shop.initialize!
