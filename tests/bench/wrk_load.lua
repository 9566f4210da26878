-- The requests of wrk_load.py. arguments: METHOD PATH KEYS TEXT [PREFIX]
-- The keys are used in turn; with 0 a request has none. TEXT is the body, unless it is empty.
-- If PATH contains {}, the key's number replaces that, and no header names the key.
-- With PREFIX each request has an Idempotency-Key of its own.
local method, path, keys, prefix, body, content_type
local sent = 0

function init(arguments)
  method, path, keys, prefix = arguments[1], arguments[2], tonumber(arguments[3]), arguments[5]
  body = method == "POST" and "{}" or nil
  if arguments[4] ~= "" then
    body, content_type = arguments[4], "text/plain"
  end
end

function request()
  sent = sent + 1
  local target, replaced = path:gsub("{}", sent % math.max(keys, 1))
  local headers = {["Ringside-Key"] = keys > 0 and replaced == 0 and "k" .. sent % keys or nil, ["Content-Type"] = content_type}
  if prefix then
    headers["Idempotency-Key"] = prefix .. "-" .. sent
  end
  return wrk.format(method, target, headers, body)
end

-- wrk's "timeouts" are no failures: they count answers that were slow.
function done(summary, latency)
  local errors = summary.errors
  print(string.format('{"good":%d,"errors":%d,"seconds":%f,"p50_us":%d}', summary.requests - errors.status,
                      errors.status + errors.connect + errors.read + errors.write, summary.duration / 1e6,
                      latency:percentile(50)))
end
