-- Sends the raw HTTP requests in the files that the arguments name, in rotation, and prints a report as JSON.

local requests, sent = {}, 0

function init(files)
  for index, name in ipairs(files) do
    local file = assert(io.open(name, "rb"))
    requests[index] = file:read("*a")
    file:close()
  end
end

function request()
  sent = sent + 1
  return requests[sent % #requests + 1]
end

function done(summary)
  local errors = summary.errors
  print(string.format(
    '{"responses":%d,"duration_us":%d,"error_responses":%d,"socket_errors":%d}',
    summary.requests, summary.duration, errors.status,
    errors.connect + errors.read + errors.write + errors.timeout))
end
