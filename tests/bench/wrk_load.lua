-- The requests of wrk_load.py. arguments: METHOD PATH KEYS [PREFIX]
-- The keys are used in turn. With PREFIX each request has an Idempotency-Key of its own.
local method, path, keys, prefix, body
local sent = 0

function init(arguments)
  method, path, keys, prefix = arguments[1], arguments[2], tonumber(arguments[3]), arguments[4]
  body = method == "POST" and "{}" or nil
end

function request()
  sent = sent + 1
  local headers = {["Ringside-Key"] = "k" .. sent % keys}
  if prefix then
    headers["Idempotency-Key"] = prefix .. "-" .. sent
  end
  return wrk.format(method, path, headers, body)
end

-- wrk's "timeouts" are no failures: they count answers that were slow.
function done(summary, latency)
  local errors = summary.errors
  print(string.format('{"good":%d,"errors":%d,"seconds":%f,"p50_us":%d}', summary.requests - errors.status,
                      errors.status + errors.connect + errors.read + errors.write, summary.duration / 1e6,
                      latency:percentile(50)))
end
