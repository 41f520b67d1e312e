-- A wrk script that paces its connections and prints one line for each response.
local ffi = require("ffi")
ffi.cdef([[
struct timespec { long seconds, nanoseconds; };
int clock_gettime(int clock, struct timespec *time);
]])
local time = ffi.new("struct timespec")

function delay()
  return 10
end

function response(status, _, body)
  ffi.C.clock_gettime(0, time)
  local at_ms = tonumber(time.seconds) * 1000 + tonumber(time.nanoseconds) / 1e6
  io.write(string.format("response %.0f %d %s\n", at_ms, status, (body or ""):match("[^\r\n]*")))
  io.flush()
end

function done(summary, latency)
  local errors = summary.errors
  local count = errors.connect + errors.read + errors.write + errors.timeout
  io.write(string.format("summary %d %.0f\n", count, latency.max / 1000))
end
