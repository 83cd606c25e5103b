/**
 * The scripts that run in Redis for each call of a queue. Redis runs one at a time, so each is a transaction.
 *
 * All keys of a queue begin with `KEYS[1]`, which contains its name in braces: so they are on one node of a cluster.
 *
 * - `bodies`: the messages by their ids, with the lane in which each waits
 * - `live`: the ids of all messages that are not dead, in order; `dead`: those of the dead letters
 * - `lanes`: the messages of each key in order. A message without a key has a lane of its own, which is not here.
 * - `ready`: the lanes whose first message can be delivered, by priority and turn
 * - `busy`: for each key the message that its later ones wait for
 * - `held`: the messages that consumers have, with token, lane and consumer. Messages that were taken together share a
 *   token, and those without a key have the lane `m` here.
 * - `late`: the messages that are not due yet
 * - `timers`: what happens at which time: a message is due (`d`), its lease (`l`) or ttl (`t`) ends, a dead letter (`k`)
 *   or a deduplication id (`w`) is forgotten
 * - `notes`: attempts, errors, progress, due time and death of a message, as far as there are any
 */

import { MAX_ATTEMPTS_HEADER, RETRY_HEADER } from '../../base/binary/headers.ts'
import { OMITTED } from '../../contract/convention/retention.ts'
import { CALLS, COMMANDS, forEachCall, KEEP_RULES, type Script, scriptsOf, WHOLE } from './script.ts'

/**
 * Redis at its memory limit refuses commands that add data, unless the script has sent another write before. So workers
 * can finish messages: their scripts begin by removing nothing. A script that sends begins with a command that is refused.
 */
const LIBRARY = `${COMMANDS}${WHOLE}
local base = KEYS[1]
local function key(name) return base .. ':' .. name end
local meta, bodies, live, dead, lanes = key('meta'), key('bodies'), key('live'), key('dead'), key('lanes')
local ready, busy, held, late, timers = key('ready'), key('busy'), key('held'), key('late'), key('timers')
local notes, again, known, levels, bell = key('notes'), key('again'), key('known'), key('levels'), key('bell')
local clock = call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local rings = false
local LEVEL = 2 ^ 40

${KEEP_RULES}
local stored = call('HGET', meta, 'rules')
local wanted = ARGV[1] ~= '' and keep(ARGV[1], stored)
if wanted and wanted ~= stored then
  redis.pcall('HSET', meta, 'rules', wanted)
  stored = wanted
end
local rules = cjson.decode(stored or DEFAULT_RULES)

-- Most queues have no notes, priorities or delays. A program looks once whether there are any, and not for each message.
local present = {}
local function has(name)
  if present[name] == nil then present[name] = call('EXISTS', name) == 1 end
  return present[name]
end

-- The function 'done' writes the counters back.
local counters = {}
local function count(name)
  counters[name] = (counters[name] or tonumber(call('HGET', meta, name) or 0)) + 1
  return counters[name]
end

local function noteOf(id)
  local packed = has(notes) and call('HGET', notes, id)
  return packed and cmsgpack.unpack(packed) or { attempts = 0 }
end

local function note(id, found)
  present[notes] = true
  call('HSET', notes, id, cmsgpack.pack(found))
end

local function bodyOf(id)
  local packed = call('HGET', bodies, id)
  local body = packed and cmsgpack.unpack(packed)
  if body then body.lane = body.lane or 'm' .. id end
  return body
end

local function headerOf(id, wanted)
  local headers, at = bodyOf(id).headers, 3
  while at <= #headers do
    local name, text, next = struct.unpack('<I4c0I4c0', headers, at)
    if name == wanted then return text end
    at = next
  end
  return ''
end

-- The delay that the message's own backoff gives it if this attempt fails.
local function backoffOf(id)
  local first, factor, most = string.match(headerOf(id, '${RETRY_HEADER}'), '^([1-9]%d*) (%d+%.?%d*) (%d+) ')
  return first and math.floor(math.min(most, first * factor ^ noteOf(id).attempts)) or 0
end

-- Notes from when on a message waits. Without such a note, its id tells the time.
local function noteDue(id, delay)
  local found = noteOf(id)
  found.due = whole(now + delay)
  note(id, found)
end

-- The lanes of keys begin with 'k'.
local function isKeyed(lane) return string.byte(lane) == 107 end

local function firstOf(lane)
  if not isKeyed(lane) then return string.sub(lane, 2) end
  local first = call('ZRANGEBYLEX', lanes, '[' .. lane, '[' .. lane .. '\\255', 'LIMIT', 0, 1)[1]
  return first and string.sub(first, #lane + 1)
end

local function scoreOf(id, isNext)
  local level = has(levels) and call('HGET', levels, id) or 0
  rings = true
  return whole((9 - level) * LEVEL + (isNext and 0 or count('turn')))
end

local function offer(lane, isNext)
  local id = firstOf(lane)
  if not id or isKeyed(lane) and call('HEXISTS', busy, lane) == 1 then return end
  call('ZADD', ready, 'NX', scoreOf(id, isNext), lane)
end

local function enter(id, lane)
  if not isKeyed(lane) then return later('ZADD', ready, scoreOf(id), lane) end
  call('ZADD', lanes, 0, lane .. id)
  offer(lane)
end

local function await(id, delay)
  noteDue(id, delay)
  present[late] = true
  call('SADD', late, id)
  call('ZADD', timers, now + delay, 'd' .. id)
  rings = true
end

local function leave(id, lane)
  later('ZREM', live, id)
  later('ZREM', timers, 'd' .. id, 't' .. id)
  if has(late) then call('SREM', late, id) end
  if not isKeyed(lane) then return later('ZREM', ready, lane) end
  call('ZREM', lanes, lane .. id)
  if call('HGET', busy, lane) == id then call('HDEL', busy, lane) end
  if firstOf(lane) then offer(lane) else call('ZREM', ready, lane) end
end

local function put(id, message, delay)
  later('HSET', bodies, id, cmsgpack.pack(message))
  if message.level then
    present[levels] = true
    call('HSET', levels, id, message.level)
  end
  if message.ttl then call('ZADD', timers, now + message.ttl, 't' .. id) end
  later('ZADD', live, id, id)
  if delay > 0 then await(id, delay) else enter(id, message.lane) end
end

local micros = clock[1] * 1000000 + clock[2]
local function add(message, delay)
  counters.last = math.max(count('last'), micros)
  local id = whole(counters.last)
  if message.lane == '' then message.lane = 'm' .. id end
  put(id, message, delay)
  return id
end

local function remember(dup, id, window)
  call('HSET', known, dup, id .. ' ' .. whole(now + window))
  call('ZADD', timers, now + window, 'w' .. dup)
end

local function follow(id)
  local packed = has(again) and call('HGET', again, id)
  if not packed then return end
  call('HDEL', again, id)
  local next = cmsgpack.unpack(packed)
  remember(next.dedup, add(next, tonumber(next.delay)), tonumber(next.window))
end

local function drop(id)
  later('HDEL', bodies, id)
  if has(notes) then call('HDEL', notes, id) end
  if has(levels) then call('HDEL', levels, id) end
end

local function forget(id, lane)
  drop(id)
  leave(id, lane)
end

-- The leases that a program has read in advance; false for a message that nobody holds.
local holds = {}
local function free(id)
  local hold = holds[id]
  if hold == nil then hold = call('HGET', held, id) end
  if not hold then return end
  holds[id] = false
  later('ZREM', timers, 'l' .. id)
  later('HDEL', held, id)
  local token, lane = string.match(hold, '^(%d+) (%S+)')
  return lane == 'm' and lane .. id or lane, token
end

local function revoke(id)
  local lane, token = free(id)
  if token then call('PUBLISH', bell, 'x' .. id .. ' ' .. token) end
  return lane or bodyOf(id).lane
end

local function forgetDead(id)
  call('ZREM', dead, id)
  call('ZREM', timers, 'k' .. id)
  drop(id)
end

local function die(id, lane, reason)
  leave(id, lane)
  local found = noteOf(id)
  found.death, found.diedAt = reason, whole(now)
  note(id, found)
  call('ZADD', dead, id, id)
  call('ZADD', timers, now + (rules.deadKeepMs or ${OMITTED.deadKeepMs}), 'k' .. id)
  follow(id)
end

local function fail(id, lane, delay, problem)
  local found = noteOf(id)
  found.attempts = found.attempts + 1
  if problem ~= '' then found.first, found.last = found.first or problem, problem end
  note(id, found)
  local most = tonumber(string.match(headerOf(id, '${MAX_ATTEMPTS_HEADER}'), '^%d+$') or rules.maxAttempts or math.huge)
  if found.attempts >= most then return die(id, lane, 'attempts') end
  if delay > 0 then return await(id, delay) end
  noteDue(id, 0)
  call('HDEL', busy, lane)
  offer(lane, true)
end

local fire = {}
function fire.d(id)
  call('SREM', late, id)
  local lane = bodyOf(id).lane
  if call('HGET', busy, lane) == id then call('HDEL', busy, lane) end
  enter(id, lane)
end
function fire.l(id) fail(id, free(id), backoffOf(id), '') end
function fire.t(id) die(id, revoke(id), 'expired') end
-- The retention may have changed since the death. Without one, the timer comes again.
function fire.k(id)
  local kept = rules.deadKeepMs or ${OMITTED.deadKeepMs}
  local till = (kept == ${OMITTED.deadKeepMs} and now or noteOf(id).diedAt) + kept
  if till > now then call('ZADD', timers, till, 'k' .. id) else forgetDead(id) end
end
function fire.r() rings = true end
function fire.w(dup)
  local id, till = string.match(call('HGET', known, dup) or '', '(%d+) (%d+)')
  if id and call('ZSCORE', live, id) then call('ZADD', timers, now + 60000, 'w' .. dup)
  elseif id and tonumber(till) <= now then call('HDEL', known, dup) end
end

local function tick()
  for _, timer in ipairs(call('ZRANGEBYSCORE', timers, '-inf', now, 'LIMIT', 0, 100)) do
    if call('ZREM', timers, timer) == 1 then fire[string.sub(timer, 1, 1)](string.sub(timer, 2)) end
  end
end

local function stateOf(id)
  if call('ZSCORE', dead, id) then return 'dead' end
  if not call('ZSCORE', live, id) then return nil end
  if call('HEXISTS', held, id) == 1 then return 'leased' end
  return call('SISMEMBER', late, id) == 1 and 'delayed' or 'waiting'
end

local function show(id)
  local body, found, hold = bodyOf(id), noteOf(id), call('HGET', held, id)
  local consumer, begun = string.match(hold or '', '^%d+ %S+ (%S+) (%d+)')
  local member = consumer and call('HGET', key('consumers'), consumer)
  local name = member and string.match(member, '^%d+ (.*)$')
  local due = call('ZSCORE', timers, 'd' .. id)
  return {
    id, stateOf(id), body.key, body.headers, body.payload, body.level or '0', due or false, found.attempts,
    found.first or false, found.last or false, found.progress or false, found.death or false, found.diedAt or false,
    name or false, begun or false,
  }
end

local function cancel(id)
  local dup = bodyOf(id).dedup
  call('HDEL', again, id)
  if call('ZSCORE', dead, id) then forgetDead(id) else forget(id, revoke(id)) end
  if dup and string.match(call('HGET', known, dup) or '', '^%d+') == id then call('HDEL', known, dup) end
end

local function done(answer)
  flush()
  for name, number in pairs(counters) do call('HSET', meta, name, whole(number)) end
  if rings and call('DEL', key('idle')) == 1 then call('PUBLISH', bell, 'w') end
  return answer
end
`

export type QueueScript =
  | 'send'
  | 'take'
  | 'settle'
  | 'leave'
  | 'stats'
  | 'pause'
  | 'peek'
  | 'time'
  | 'inspect'
  | 'move'
  | 'remove'
  | 'purge'
  | 'redrive'
  | 'delete'

/**
 * The scripts of a queue. Each script takes the rules of the queue first, as JSON, or nothing to keep those that it
 * has.
 */
const BODIES: Readonly<Record<QueueScript, string>> = {
  /**
   * Sends a message: `lane, key, headers, payload`. A message with options adds `delay, ttl, level, deduplication, mode,
   * window, maxDelay`. A message without key and options has one argument, its packed body.
   *
   * Returns the id, or `[id, isDuplicate, isNewQueue]`. The id is empty if the queue is full.
   */
  send: `
counters.turn = call('HINCRBY', meta, 'turn', 1)
local isNew
tick()${CALLS}
local isNearLimit = rules.limit and call('ZCARD', live) + #calls > rules.limit
-- Three commands at the end store all messages without key and options. No other call of this run reads them.
local turn, score
local plain, newBodies, newLive, newReady = 0, {}, {}, {}
${forEachCall(
  `
if #given == 1 and isNew == 0 and not isNearLimit then
  -- Consecutive messages share a score. Redis sorts equal scores by lane, which is the order of the ids.
  if turn ~= counters.turn then turn, score = counters.turn + 1, scoreOf('') end
  counters.last, plain = counters.last + 1, plain + 2
  local id = whole(counters.last)
  newBodies[plain - 1], newLive[plain - 1], newReady[plain - 1] = id, id, score
  newBodies[plain], newLive[plain], newReady[plain] = given[1], id, 'm' .. id
  return id
end
local message = #given == 1 and cmsgpack.unpack(given[1]) or { key = given[2], headers = given[3], payload = given[4] }
message.lane = #given == 1 and '' or given[1]
local delay, dup, mode, window = 0, '', '', 0
if given[5] then
  delay, dup, mode, window = tonumber(given[5]), given[8], given[9], tonumber(given[10])
  if given[6] ~= '' then message.ttl = given[6] end
  if given[7] ~= '0' then message.level = given[7] end
end
if message.lane ~= '' and rules.order ~= 'key' then message.lane = '' end
if dup ~= '' then
  message.dedup = dup
  local id, till = string.match(call('HGET', known, dup) or '', '(%d+) (%d+)')
  local isLive = id and call('ZSCORE', live, id)
  if id and mode == 'drop' and (isLive or tonumber(till) > now) then return { id, 1 } end
  local left = isLive and given[11] ~= '' and math.floor(id / 1000) + given[11] - now or math.huge
  if isLive and (mode == 'requeue' or left <= 0) then
    message.delay, message.window = given[5], given[10]
    present[again] = true
    call('HSET', again, id, cmsgpack.pack(message))
    return { id, 1 }
  end
  if isLive and mode ~= 'drop' then
    local due = call('ZSCORE', timers, 'd' .. id) or noteOf(id).due or math.floor(id / 1000)
    call('HDEL', again, id)
    forget(id, revoke(id))
    delay = mode == 'replace' and due - now or math.min(delay, left)
    noteDue(id, delay)
    if mode == 'debounce' then remember(dup, id, window) end
    if message.lane == '' then message.lane = 'm' .. id end
    put(id, message, delay)
    return { id, 1 }
  end
end
while isNearLimit and call('ZCARD', live) >= rules.limit do
  if rules.overflow ~= 'drop-oldest' then return { '', 0 } end
  local oldest = call('ZRANGE', live, 0, 0)[1]
  die(oldest, revoke(oldest), 'overflow')
  local dropped = key('dropped')
  call('ZADD', dropped, oldest, oldest)
  while call('ZCARD', dropped) > rules.limit do
    local first = call('ZRANGE', dropped, 0, 0)[1]
    call('ZREM', dropped, first)
    if call('ZSCORE', dead, first) then forgetDead(first) end
  end
end
isNew = isNew or call('HSETNX', meta, 'listed', 1)
local id = add(message, delay)
if dup ~= '' then remember(dup, id, window) end
return isNew == 1 and { id, 0, 1 } or id`,
)}
if plain > 0 then
  call('HSET', bodies, unpack(newBodies))
  call('ZADD', live, unpack(newLive))
  call('ZADD', ready, unpack(newReady))
end
return done(answers)`,

  /**
   * Takes messages for a consumer: `consumer, name, count`. Returns `[wait, rules, token, ids, bodies, attempts]`.
   * `wait` is the time until the next timer. `ids` is one text. `attempts` is empty if the queue has no notes.
   */
  take: `
call('ZREM', timers, '')
tick()
local consumer = ARGV[2]
redis.pcall('HSET', key('consumers'), consumer, whole(now) .. ' ' .. ARGV[3])
local room = tonumber(ARGV[4])
if call('HEXISTS', meta, 'paused') == 1 then room = 0 end
if rules.concurrency then room = math.min(room, rules.concurrency - call('HLEN', held)) end
-- The time and the number of the deliveries in each 128th of the last period.
local recent, allowed = {}, rules.rate
if allowed then
  for at, count in string.gmatch(call('HGET', meta, 'recent') or '', '(%d+):(%d+)') do
    if at + rules.ratePeriodMs >= now then recent[#recent + 1], allowed = { at + 0, count + 0 }, allowed - count end
  end
  room = math.max(0, math.min(room, allowed))
end
local taken, ids = {}, {}
if room > 0 and not has(levels) then
  taken = call('ZRANGE', ready, 0, room - 1)
  call('ZREMRANGEBYRANK', ready, 0, room - 1)
  room = 0
end
for at = 1, room do
  local lane = call('ZRANGE', ready, 0, 0)[1]
  if not lane then break end
  if count('taken') % 16 == 0 then
    local last = call('ZRANGE', ready, -1, -1, 'WITHSCORES')[2]
    lane = call('ZRANGEBYSCORE', ready, whole(math.floor(last / LEVEL) * LEVEL), '+inf', 'LIMIT', 0, 1)[1]
  end
  call('ZREM', ready, lane)
  taken[at] = lane
end
local token, found, attempts = '', {}, {}
if #taken > 0 then
  -- With the time, a token does not repeat after Redis has lost writes.
  counters.token = math.max(count('token'), micros)
  token = whole(counters.token)
  local holder, expiry = ' ' .. consumer .. ' ' .. whole(now), whole(now + rules.leaseMs)
  local keyless, holders, leases = token .. ' m' .. holder, {}, {}
  for at, lane in ipairs(taken) do
    local id, hold = firstOf(lane), keyless
    if isKeyed(lane) then
      later('HSET', busy, lane, id)
      hold = token .. ' ' .. lane .. holder
    end
    ids[at], holders[2 * at - 1], holders[2 * at], leases[2 * at - 1], leases[2 * at] = id, id, hold, expiry, 'l' .. id
  end
  -- Redis keeps a few short items in a list, and searches it for each new one. Once it has seen a long item, it uses an
  -- index until the key is empty.
  local long = string.rep('-', 65)
  call('HSET', held, long, '', unpack(holders))
  call('ZADD', timers, expiry, long, unpack(leases))
  call('HDEL', held, long)
  call('ZREM', timers, long)
  found = call('HMGET', bodies, unpack(ids))
  for at = 1, has(notes) and #ids or 0 do attempts[at] = noteOf(ids[at]).attempts end
end
if allowed then
  local last, part = recent[#recent], rules.ratePeriodMs / 128
  if #ids > 0 then
    if last and math.floor(last[1] / part) == math.floor(now / part) then last[1], last[2] = now, last[2] + #ids
    else recent[#recent + 1] = { now, #ids } end
  end
  if #ids >= allowed then call('ZADD', timers, recent[1][1] + rules.ratePeriodMs + 1, 'r') end
  for at, entry in ipairs(recent) do recent[at] = whole(entry[1]) .. ':' .. entry[2] end
  redis.pcall('HSET', meta, 'recent', table.concat(recent, ' '))
end
if #found < tonumber(ARGV[4]) then redis.pcall('SET', key('idle'), 1, 'PX', 60000) end
local next = call('ZRANGE', timers, 0, 0, 'WITHSCORES')[2]
local wait = next and whole(math.max(0, next - now)) or '-1'
return done({ wait, stored or '', token, table.concat(ids, ' '), found, attempts })`,

  /**
   * Settles a message: `id, token, action, number, text`. An acknowledgement has only `id, token`. Returns 1 on success,
   * 0 if another consumer has the message now, and 2 if the message is gone.
   */
  settle: `
call('ZREM', timers, '')
${CALLS}
local ids = {}
for at, given in ipairs(calls) do ids[at] = given[1] end
for at, hold in ipairs(call('HMGET', held, unpack(ids))) do holds[ids[at]] = hold end
-- The script removes acknowledged messages without a key together at its end, because no message waits for them.
local finished, ended, last = {}, {}, {}
${forEachCall(
  `
local id, action = given[1], given[3]
local hold = holds[id]
if hold and hold ~= last.hold then last.hold, last.token, last.lane = hold, string.match(hold, '^(%d+) (%S+)') end
if not hold or last.token ~= given[2] then return call('HEXISTS', bodies, id) == 1 and 0 or 2 end
if not action and last.lane == 'm' then
  local at = #finished + 1
  holds[id], finished[at], ended[2 * at - 1], ended[2 * at] = false, id, 'l' .. id, 't' .. id
  return 1
end
local number, text = tonumber(given[4]), given[5]
if action == 'extend' then
  call('ZADD', timers, now + number, 'l' .. id)
  return 1
end
if action == 'progress' then
  local found = noteOf(id)
  found.progress = text
  note(id, found)
  return 1
end
local lane = free(id)
if not action then
  forget(id, lane)
  follow(id)
elseif action == 'retry' then fail(id, lane, number, text)
elseif action == 'release' then
  if number > 0 then await(id, number) else
    call('HDEL', busy, lane)
    offer(lane, true)
  end
else
  local found = noteOf(id)
  if action == 'rejected' then found.attempts = found.attempts + 1 end
  found.first, found.last = found.first or text, text
  note(id, found)
  die(id, lane, action)
end
return 1`,
)}
if #finished > 0 then
  for _, name in ipairs({ held, bodies, notes, levels }) do call('HDEL', name, unpack(finished)) end
  call('ZREM', live, unpack(finished))
  call('ZREM', timers, unpack(ended))
  for at = 1, has(again) and #finished or 0 do follow(finished[at]) end
end
tick()
return done(answers)`,

  /** Forgets a consumer that has ended: `consumer`. */
  leave: `return call('HDEL', key('consumers'), ARGV[2])`,

  /**
   * Describes the queue. Returns the counts, whether the queue is paused, the wait of the oldest message, and the
   * consumers.
   */
  stats: `
tick()
local oldest, consumers, holds = 0, {}, call('HVALS', held)
for _, id in ipairs(call('ZRANGE', live, 0, 99)) do
  if stateOf(id) == 'waiting' then
    local due = noteOf(id).due
    oldest = math.max(oldest, now - (due or math.floor(id / 1000)))
    if not due then break end
  end
end
local members = call('HGETALL', key('consumers'))
for at = 1, #members, 2 do
  local seen, name = string.match(members[at + 1], '^(%d+) (.*)$')
  if now - seen > 30000 then call('HDEL', key('consumers'), members[at]) else
    local count, since = 0, now
    for _, hold in ipairs(holds) do
      local consumer, begun = string.match(hold, '^%d+ %S+ (%S+) (%d+)')
      if consumer == members[at] then count, since = count + 1, math.min(since, begun) end
    end
    consumers[#consumers + 1] = { name, now - seen, count, now - since }
  end
end
local leased, delayed = #holds, call('SCARD', late)
local waiting = call('ZCARD', live) - leased - delayed
return done({ waiting, delayed, leased, call('ZCARD', dead), call('HEXISTS', meta, 'paused'), oldest, consumers })`,

  /** Pauses or resumes the queue: `isPaused`. */
  pause: `
if ARGV[2] == '1' then call('HSET', meta, 'paused', 1) else call('HDEL', meta, 'paused') end
rings = true
return done(1)`,

  /**
   * Reads a page of messages: `state, limit, after`. Returns where the next page begins, or nothing, and the messages.
   */
  peek: `
tick()
local wanted, limit, found = ARGV[2], tonumber(ARGV[3]), {}
local after = '(' .. ARGV[4]
local ids = call('ZRANGEBYSCORE', wanted == 'dead' and dead or live, after, '+inf', 'LIMIT', 0, 500)
for _, id in ipairs(ids) do
  if stateOf(id) == wanted then found[#found + 1] = show(id) end
  if #found == limit then return done({ false, found }) end
end
return done({ ids[500] or false, found })`,

  time: `
return whole(now)`,

  /** Returns a message: `id`. */
  inspect: `
tick()
return done(stateOf(ARGV[2]) and show(ARGV[2]) or false)`,

  /** Changes when a message is due: `id, dueAt`. */
  move: `
tick()
local id, due = ARGV[2], tonumber(ARGV[3])
if not call('ZSCORE', live, id) then return done(0) end
local lane = revoke(id)
leave(id, lane)
call('ZADD', live, id, id)
noteDue(id, 0)
if due > now then await(id, due - now) else enter(id, lane) end
return done(1)`,

  /** Removes a message: `id`. */
  remove: `
tick()
if not stateOf(ARGV[2]) then return done(0) end
cancel(ARGV[2])
return done(1)`,

  /**
   * Removes messages: `live` or `dead`, and the last id to remove or nothing. Returns this id, and how many messages it
   * has removed.
   */
  purge: `
local last = ARGV[3] ~= '' and ARGV[3] or whole(clock[1] * 1000000 + clock[2])
local ids = call('ZRANGEBYSCORE', ARGV[2] == 'dead' and dead or live, '-inf', last, 'LIMIT', 0, 500)
for _, id in ipairs(ids) do cancel(id) end
return done({ last, #ids })`,

  /**
   * Sends dead letters back: `limit, reason, after`, or `0, '', '0'` and ids. Returns where the next page begins, and
   * how many came back.
   */
  redrive: `
local limit, reason, count, ids = tonumber(ARGV[2]), ARGV[3], 0, { unpack(ARGV, 5) }
if limit > 0 then ids = call('ZRANGEBYSCORE', dead, '(' .. ARGV[4], '+inf', 'LIMIT', 0, 500) end
for _, id in ipairs(ids) do
  local isDead = call('ZSCORE', dead, id)
  if isDead and (reason == '' or noteOf(id).death == reason) then
    local body = bodyOf(id)
    call('ZREM', dead, id)
    call('ZREM', timers, 'k' .. id)
    note(id, { attempts = 0, due = whole(now) })
    call('ZADD', live, id, id)
    if body.dedup and call('HEXISTS', known, body.dedup) == 0 then remember(body.dedup, id, 0) end
    enter(id, body.lane)
    count = count + 1
    if count == limit then return done({ false, count }) end
  end
end
return done({ limit > 0 and ids[500] or false, count })`,

  /** Deletes the queue. Returns how many messages the queue had, or -1 if it has consumers. */
  delete: `
for _, member in ipairs(call('HVALS', key('consumers'))) do
  if now - string.match(member, '^%d+') < 30000 then return -1 end
end
local count = call('ZCARD', live) + call('ZCARD', dead)
for _, name in ipairs({ 'dropped', 'idle', 'consumers' }) do call('DEL', key(name)) end
call('DEL', meta, bodies, live, dead, lanes, ready, busy, held, late, timers, notes, again, known, levels)
return count`,
}

/** @param rules the rules of a queue for which none were set, as JSON */
export function queueScripts(rules: string): Readonly<Record<QueueScript, Script>> {
  return scriptsOf(LIBRARY.replace('DEFAULT_RULES', `'${rules}'`), BODIES)
}
