/**
 * The scripts that run in Redis for each call of a map. All keys of a map begin with `KEYS[1]`.
 *
 * - `values`: each value behind its revision, by key
 * - `keys`: the keys in order
 * - `ends`: the keys that expire, each behind its revision, by their expiry in microseconds. An expiry counts only for that
 *   revision, so a write of a driver that knows no expiry makes it void.
 * - `log`: the latest changes, a stream whose ids are revisions
 * - `parts`: for each full part of the log its last revision, its changes and its bytes. The log loses whole parts.
 * - `meta`: the last revision, the size of the log and of its newest part, and the last revision that the log has lost.
 *   `seen` is the last revision of a driver that knows guards, and `unseen` that of an older one.
 * - `notes`: for `g` and a key, the guard of that absent key. It counts only if it is above `unseen`, because older
 *   drivers end no guards. For `r` and a key, see `rate-script.ts`.
 * - `noteEnds`: the notes by the time from which they can go
 */

import { COUNTERS } from './counter-script.ts'
import { RATES } from './rate-script.ts'
import { CALLS, COMMANDS, forEachCall, type Script, scriptsOf, WHOLE } from './script.ts'

/** The number of digits of a revision, which is a time in microseconds. They are enough until the year 2286. */
export const REVISION_DIGITS = 16
/** How much of the latest changes Redis keeps for watches of a map. */
const LOG_BYTES = 16_777_216
const PART_BYTES = LOG_BYTES / 64

/** The most expired keys that one script removes. Redis does nothing else meanwhile. */
const REMOVAL_KEYS = 500
/** The most keys whose deletions a `clear` writes into the log. With more, the watches of the map end. */
const LOGGED_KEYS = 1000

const LIBRARY = `${COMMANDS}${WHOLE}
local base = KEYS[1]
local function key(name) return base .. ':' .. name end
local values, keys, ends, log, meta = key('values'), key('keys'), key('ends'), key('log'), key('meta')
-- 'values' has this field while keys of its map expire. It is no key, because it is no UTF-8.
local TIMED = '\\255'
local clock = call('TIME')
local now = clock[1] * 1000000 + clock[2]

local function revisionOf(stored) return stored and string.sub(stored, 1, ${REVISION_DIGITS}) or '0' end
local function endOf(name, stored) return tonumber(call('ZSCORE', ends, revisionOf(stored) .. name) or '') end
local function ttlOf(ending) return ending and math.ceil((ending - now) / 1000) or false end
`

/** Reads the keys of all calls. `live` returns the stored value of a key and its expiry, or nothing if the key is absent. */
const READING = `${CALLS}
local names, present, endings = {}, {}, {}
for at, given in ipairs(calls) do names[at] = given[1] end
names[#names + 1] = TIMED
for at, stored in ipairs(call('HMGET', values, unpack(names))) do present[names[at]] = stored end
if present[TIMED] then
  for name, stored in pairs(present) do endings[name] = stored and endOf(name, stored) end
end

local function live(name)
  local ending = endings[name]
  if present[name] and not (ending and ending <= now) then return present[name], ending end
end`

/** The beginning of the scripts that write. They read the counters once for all calls. */
const WRITING = `
local counters = call('HMGET', meta, 'last', 'size', 'partBytes', 'partChanges', 'seen', 'unseen')
local unseen = counters[1] ~= counters[5] and counters[1] or counters[6] or '0'
local first = math.max(tonumber(counters[1] or 0), now - 1)
local last = first
local bytes, partBytes, partChanges = tonumber(counters[2] or 0), tonumber(counters[3] or 0), tonumber(counters[4] or 0)
local isChanged = false

local function newRevision()
  last = last + 1
  return whole(last)
end

local function endPart(revision)
  call('RPUSH', key('parts'), revision .. ' ' .. partChanges .. ' ' .. partBytes)
  partBytes, partChanges = 0, 0
  while true do
    local lost, changes, size = string.match(call('LINDEX', key('parts'), 0), '(%d+) (%d+) (%d+)')
    if bytes - size < ${LOG_BYTES} then return end
    call('LPOP', key('parts'))
    call('XTRIM', log, 'MAXLEN', call('XLEN', log) - changes)
    call('HSET', meta, 'lost', lost)
    bytes = bytes - size
  end
end

local function record(revision, name, value)
  redis.call('XADD', log, revision, name, value)
  local size = #name + #value + 100
  bytes, partBytes, partChanges, isChanged = bytes + size, partBytes + size, partChanges + 1, true
  if partBytes >= ${PART_BYTES} then endPart(revision) end
end

-- At its memory limit, Redis lets a script write whose first write needs no memory.
local function allowWrites() call('HDEL', meta, '') end

local function drop(name, letter)
  local revision = newRevision()
  record(revision, name, letter)
  later('HDEL', values, name)
  later('ZREM', keys, name)
  return revision
end

local notes, noteEnds = key('notes'), key('noteEnds')
local function dropNotes(most)
  local due = call('ZRANGEBYSCORE', noteEnds, '-inf', whole(now), 'LIMIT', 0, most)
  if #due == 0 then return end
  allowWrites()
  call('HDEL', notes, unpack(due))
  call('ZREM', noteEnds, unpack(due))
end

local function done(answers)
  flush()
  if last == first then return answers end
  call('HSET', meta, 'last', whole(last), 'size', bytes, 'partBytes', partBytes, 'partChanges', partChanges,
    'seen', whole(last), 'unseen', unseen)
  if isChanged and call('EXISTS', key('watched')) == 1 then call('PUBLISH', key('bell'), 'w') end
  return answers
end`

/** The operations of the script `write`. Each gets the arguments of its call, and the stored value and expiry of its key. */
const OPERATIONS = `${COUNTERS}${RATES}
local isNoted, hasNotes = false, nil
local function note(name, text, ending)
  later('HSET', notes, name, text)
  later('ZADD', noteEnds, whole(ending), name)
  isNoted, hasNotes = true, true
end

local function guardOf(name)
  local guard = call('HGET', notes, 'g' .. name)
  return guard and tonumber(guard) > tonumber(unseen) and guard
end

local function endGuard(name)
  if live(name) then return end
  if hasNotes == nil then hasNotes = call('EXISTS', notes) == 1 end
  if hasNotes and call('HDEL', notes, 'g' .. name) == 1 then later('ZREM', noteEnds, 'g' .. name) end
end

local function forgetEnd(name)
  if endings[name] then later('ZREM', ends, revisionOf(present[name]) .. name) end
end

local function put(name, value, ending)
  endGuard(name)
  local revision = newRevision()
  local stored = revision .. value
  record(revision, name, 's' .. value)
  later('HSET', values, name, stored)
  if not present[name] then later('ZADD', keys, '0', name) end
  forgetEnd(name)
  present[name], endings[name] = stored, ending
  if not ending then return 'w' .. revision end
  later('ZADD', ends, whole(ending), revision .. name)
  if not present[TIMED] then later('HSET', values, TIMED, '') end
  present[TIMED] = ''
  return 'w' .. revision
end

local function valueOf(stored) return string.sub(stored, ${REVISION_DIGITS + 1}) end
local function endAfter(ttl) if ttl and ttl ~= '' then return now + tonumber(ttl) end end
local operations = {}

function operations.set(given, stored, ending)
  if not (stored and given[6] == '1') then ending = endAfter(given[5]) end
  return put(given[1], given[4], ending)
end

function operations.delete(given, stored)
  endGuard(given[1])
  if not stored then return 'a' .. newRevision() end
  forgetEnd(given[1])
  present[given[1]], endings[given[1]] = false, nil
  return 'w' .. drop(given[1], 'd')
end

function operations.swap(given, stored, ending)
  return { operations.set(given, stored, ending), stored or false, ttlOf(ending) }
end

function operations.take(given, stored, ending)
  return { operations.delete(given, stored), stored or false, ttlOf(ending) }
end

function operations.touch(given, stored)
  return stored and put(given[1], valueOf(stored), endAfter(given[4])) or 'a0'
end

function operations.increment(given, stored, ending)
  local count = 0
  if stored then count = readCounter(valueOf(stored)) else ending = endAfter(given[7]) end
  if not count then return { 'a0' } end
  local sum = count + tonumber(given[4])
  local isWithin = sum >= tonumber(given[5]) and sum <= tonumber(given[6])
  return { isWithin and put(given[1], counterBytes(sum), ending) or 'a0', format('%.0f', count), ttlOf(ending) }
end

function operations.throttle(given, stored)
  local name = 'r' .. given[1]
  local rule = { units = tonumber(given[4]), micros = tonumber(given[5]), burst = tonumber(given[6]), cost = tonumber(given[7]) }
  local state = stored and readState(call('HGET', notes, name), revisionOf(stored))
  local count, part, fullAt, next = spend(state, stored and fullAtOf(valueOf(stored)) or 0, rule)
  local answer = next and put(given[1], counterBytes(fullAt), fullAt) or 'a0'
  if next then note(name, string.sub(answer, 2) .. next, fullAt) end
  return { answer, whole(count), whole(part) }
end

function operations.guard(given, stored)
  if stored then return 'a0' end
  local guard = guardOf(given[1]) or newRevision()
  note('g' .. given[1], guard, endAfter(given[4]))
  return 'w' .. guard
end

function operations.fill(given)
  return guardOf(given[1]) == given[6] and put(given[1], given[4], endAfter(given[5])) or 'a0'
end

-- Deletions must work at the memory limit, but must not let the other calls of their run pass it.
local FREEING, isFull = { delete = true, take = true }, false
for _, given in ipairs(calls) do
  if FREEING[given[2]] then
    isFull = type(redis.pcall('HINCRBY', meta, 'size', 0)) == 'table'
    allowWrites()
    break
  end
end`

type MapScript = 'write' | 'clear' | 'get' | 'expire' | 'scan' | 'changes'

const BODIES: Readonly<Record<MapScript, string>> = {
  /**
   * Changes a key: `key, operation, ifRevision`, and the arguments of the operation, with times in microseconds. One
   * script has all operations, so that they keep their order.
   *
   * The answer is a letter with a revision, or a list that begins with that. `w`: written. `a`: nothing has changed.
   * `c`: the condition does not hold, and the revision is that of the key. `m`: the memory is full.
   */
  write: `${READING}${WRITING}${OPERATIONS}${forEachCall(`
local stored, ending = live(given[1])
if given[3] ~= '' and given[3] ~= revisionOf(stored) then return 'c' .. revisionOf(stored) end
if isFull and not FREEING[given[2]] then return 'm0' end
return operations[given[2]](given, stored, ending)`)}
if isNoted then dropNotes(math.min(2 * #calls, ${REMOVAL_KEYS})) end
return done(answers)`,

  /** Deletes all keys, and ends all guards. Answers with the number of keys that had not expired. */
  clear: `${CALLS}${WRITING}
allowWrites()${forEachCall(`
local count = call('ZCARD', keys)
if count > ${LOGGED_KEYS} then
  count = count - call('ZCOUNT', ends, '-inf', whole(now))
  call('DEL', log, key('parts'))
  call('HSET', meta, 'lost', newRevision())
  bytes, partBytes, partChanges, isChanged = 0, 0, 0, true
else
  for _, name in ipairs(call('ZRANGE', keys, 0, -1)) do
    local isExpired = (endOf(name, call('HGET', values, name)) or math.huge) <= now
    if isExpired then count = count - 1 end
    record(newRevision(), name, isExpired and 'e' or 'd')
  end
end
-- UNLINK frees the memory in the background, but a user may lack the right to it.
local all = { values, keys, ends, notes, noteEnds }
if type(redis.pcall('UNLINK', unpack(all))) == 'table' then call('DEL', unpack(all)) end
return count`)}
return done(answers)`,

  /** Reads a key: `key`. Answers with its stored value, or with a list of that and its remaining time. */
  get: `${READING}${forEachCall(`
local stored, ending = live(given[1])
return ending and { stored, ttlOf(ending) } or stored or false`)}
return answers`,

  /** Removes the keys that have expired first. Returns the milliseconds until the next expiry, if there is one. */
  expire: `${WRITING}
dropNotes(${REMOVAL_KEYS})
local due = call('ZRANGEBYSCORE', ends, '-inf', whole(now), 'LIMIT', 0, ${REMOVAL_KEYS})
if #due > 0 then
  allowWrites()
  call('ZREM', ends, unpack(due))
end
for _, member in ipairs(due) do
  local name = string.sub(member, ${REVISION_DIGITS + 1})
  if revisionOf(redis.call('HGET', values, name)) == revisionOf(member) then drop(name, 'e') end
end
local ending = tonumber(call('ZRANGE', ends, 0, 0, 'WITHSCORES')[2] or '')
if not ending then call('HDEL', values, TIMED) end
return done(ending and math.max(0, ttlOf(ending)) or false)`,

  /**
   * Reads a page of a range: `from, until, isReverse, count`, with bounds as in `ZRANGEBYLEX`. Returns each key with its
   * stored value and its remaining time, and fewer keys if they are large. An expired key has no value.
   */
  scan: `
local found, bytes, names = {}, 0, nil
local isTimed = call('HEXISTS', values, TIMED) == 1
if ARGV[3] == '1' then names = call('ZREVRANGEBYLEX', keys, ARGV[2], ARGV[1], 'LIMIT', 0, ARGV[4])
else names = call('ZRANGEBYLEX', keys, ARGV[1], ARGV[2], 'LIMIT', 0, ARGV[4]) end
for at, name in ipairs(names) do
  local stored = call('HGET', values, name)
  local ending = isTimed and endOf(name, stored)
  found[3 * at - 2], found[3 * at - 1], found[3 * at] = name, not (ending and ending <= now) and stored, ttlOf(ending)
  bytes = bytes + #stored
  if bytes > 1048576 then break end
end
return found`,

  /**
   * Reads changes: `after`, which is empty for the end of the log. Returns the last revision that it has read, the
   * changes, and whether the log has `after`; nothing if some of the changes are lost.
   */
  changes: `
redis.pcall('SET', key('watched'), 1, 'PX', 10000)
local after, lost = ARGV[1], call('HGET', meta, 'lost') or '0'
local function lastOf(found, otherwise) return found[#found] and string.match(found[#found][1], '%d+') or otherwise end
if after == '' then return { lastOf(call('XREVRANGE', log, '+', '-', 'COUNT', 1), lost), {}, 1 } end
if tonumber(after) < tonumber(lost) then return false end
local found = call('XRANGE', log, after .. '-0', '+', 'COUNT', 100)
local isLogged = found[1] and found[1][1] == after .. '-0' and table.remove(found, 1)
return { lastOf(found, after), found, (isLogged or after == lost) and 1 or 0 }`,
}

export const MAP_SCRIPTS: Readonly<Record<MapScript, Script>> = scriptsOf(LIBRARY, BODIES)
