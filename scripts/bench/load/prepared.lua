-- wrk script: sends random requests from a prepared file and prints the result as one line of JSON (load-result.ts).
-- In the file each request follows a line with its length in bytes.
local requests = {}
local count = 0

function init(args)
  local file = assert(io.open(args[1], "rb"))
  local length = file:read("*l")
  while length do
    count = count + 1
    requests[count] = file:read(tonumber(length))
    length = file:read("*l")
  end
  file:close()
  math.randomseed(tonumber(args[2]))
end

function request()
  return requests[math.random(count)]
end

function done(summary, latency)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  local first = ""
  if failed > 0 then
    first = string.format("%d connections refused, %d reads and %d writes failed, %d statuses above 399, %d timeouts",
      errors.connect, errors.read, errors.write, errors.status, errors.timeout)
  end
  local seconds = summary.duration / 1000000
  local succeeded = summary.requests - errors.status
  io.write(string.format(
    '\n{"operations":%d,"perSecond":%.3f,"errors":%d,"firstError":"%s","medianMicros":%d,"generatorCpu":%d}\n',
    succeeded, succeeded / seconds, failed, first, latency:percentile(50), os.clock() * 1000000))
end
