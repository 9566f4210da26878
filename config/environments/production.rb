# config/environments/production.rb
Rails.application.configure do
  config.hosts << "shop.example"
end
