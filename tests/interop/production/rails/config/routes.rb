Rails.application.routes.draw do
  match "*path", to: "events#handle", via: [:get, :post]
end
