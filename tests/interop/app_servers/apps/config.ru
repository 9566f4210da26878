# The app (README.md) for Rack servers.
run(lambda do |env|
  path = Rack::Utils.unescape_path(env['PATH_INFO'])
  sent = env['rack.input'].read
  next [path.delete_prefix('/status/').to_i, {}, []] if path.start_with?('/status/')

  body = "#{env['REQUEST_METHOD']} #{path} #{env.fetch('HTTP_RINGSIDE_KEY', '-')} #{Process.pid}\n".b + sent.b
  [200, { 'Content-Type' => 'text/plain', 'Content-Length' => body.bytesize.to_s }, [body]]
end)
