/**
 * The scripts that run in Redis for each call of a map. All keys of a map begin with `KEYS[1]`.
 *
 * - `values`: each value behind its revision, by key
 * - `keys`: the keys in order
 * - `log`: the latest changes, a stream whose ids are revisions
 * - `parts`: for each full part of the log its last revision, its changes and its bytes. The log loses whole parts.
 * - `meta`: the last revision, the size of the log and of its newest part, and the last revision that the log has lost
 */

import { CALLS, COMMANDS, forEachCall, type Script, scriptOf, WHOLE } from './script.ts'

/** The number of digits of a revision, which is a time in microseconds. They are enough until the year 2286. */
export const REVISION_DIGITS = 16
/** How much of the latest changes Redis keeps for watches of a map. */
const LOG_BYTES = 16_777_216
const PART_BYTES = LOG_BYTES / 64

const LIBRARY = `${COMMANDS}${WHOLE}
local base = KEYS[1]
local function key(name) return base .. ':' .. name end
local values, keys, log, meta = key('values'), key('keys'), key('log'), key('meta')
`

/** The beginning of the scripts that write. They read the counters and the present values once for all calls. */
const WRITING = `${CALLS}
local clock = call('TIME')
local counters = call('HMGET', meta, 'last', 'size', 'partBytes', 'partChanges')
local first = math.max(tonumber(counters[1] or 0), clock[1] * 1000000 + clock[2] - 1)
local last = first
local bytes, partBytes, partChanges = tonumber(counters[2] or 0), tonumber(counters[3] or 0), tonumber(counters[4] or 0)
local names, present, isChanged = {}, {}, false
for at, given in ipairs(calls) do names[at] = given[1] end
for at, stored in ipairs(call('HMGET', values, unpack(names))) do present[names[at]] = stored end

local function newRevision()
  last = last + 1
  return whole(last)
end

local function revisionOf(stored) return stored and string.sub(stored, 1, ${REVISION_DIGITS}) or '0' end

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

local function done(answers)
  if last == first then return answers end
  flush()
  call('HSET', meta, 'last', whole(last), 'size', bytes, 'partBytes', partBytes, 'partChanges', partChanges)
  if isChanged and call('EXISTS', key('watched')) == 1 then call('PUBLISH', key('bell'), 'w') end
  return answers
end`

type MapScript = 'set' | 'delete' | 'scan' | 'changes'

/**
 * The scripts that write answer a call with a text: a letter and a revision. `w`: written. `a`: there was nothing to
 * delete. `c`: the condition does not hold, and the revision is that of the key.
 */
const BODIES: Readonly<Record<MapScript, string>> = {
  /** Sets a key: `key, value, ifRevision`. */
  set: `${WRITING}${forEachCall(`
local name, value, stored = given[1], given[2], present[given[1]]
if given[3] ~= '' and given[3] ~= revisionOf(stored) then return 'c' .. revisionOf(stored) end
local revision = newRevision()
record(revision, name, 's' .. value)
present[name] = revision
later('HSET', values, name, revision .. value)
if not stored then later('ZADD', keys, '0', name) end
return 'w' .. revision`)}
return done(answers)`,

  /**
   * Deletes a key: `key, ifRevision`. The script begins by removing nothing, so that Redis lets it write at its memory
   * limit.
   */
  delete: `${WRITING}
call('HDEL', meta, '')${forEachCall(`
local name, stored = given[1], present[given[1]]
if given[2] ~= '' and given[2] ~= revisionOf(stored) then return 'c' .. revisionOf(stored) end
local revision = newRevision()
if not stored then return 'a' .. revision end
present[name] = false
later('HDEL', values, name)
later('ZREM', keys, name)
record(revision, name, 'd')
return 'w' .. revision`)}
return done(answers)`,

  /**
   * Reads a page of a range: `from, until, isReverse, count`, with bounds as in `ZRANGEBYLEX`. Returns keys and values,
   * fewer if they are large.
   */
  scan: `
local found, bytes, names = {}, 0, nil
if ARGV[3] == '1' then names = call('ZREVRANGEBYLEX', keys, ARGV[2], ARGV[1], 'LIMIT', 0, ARGV[4])
else names = call('ZRANGEBYLEX', keys, ARGV[1], ARGV[2], 'LIMIT', 0, ARGV[4]) end
for _, name in ipairs(names) do
  local value = call('HGET', values, name)
  found[#found + 1] = name
  found[#found + 1] = value
  bytes = bytes + #value
  if bytes > 1048576 then break end
end
return found`,

  /**
   * Reads changes: `after`. Returns the last revision that it has read, and the changes; nothing if some of them are
   * lost.
   */
  changes: `
redis.pcall('SET', key('watched'), 1, 'PX', 10000)
if tonumber(ARGV[1]) < tonumber(call('HGET', meta, 'lost') or 0) then return false end
local found = call('XRANGE', log, ARGV[1] .. '-1', '+', 'COUNT', 100)
local last = found[#found] and string.match(found[#found][1], '%d+') or ARGV[1]
return { last, found }`,
}

export const MAP_SCRIPTS: Readonly<Record<MapScript, Script>> = {
  set: scriptOf(LIBRARY + BODIES.set),
  delete: scriptOf(LIBRARY + BODIES.delete),
  scan: scriptOf(LIBRARY + BODIES.scan),
  changes: scriptOf(LIBRARY + BODIES.changes),
}
