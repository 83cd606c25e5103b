/**
 * The scripts that run in Redis for each call of a topic. All keys of a topic begin with `KEYS[1]`.
 *
 * - `p0`, `p1` …: the records of a partition, a stream in which the record with offset 0 has the id `1-0`
 * - `meta`: the rules, the number of partitions, and for each of them the end and the bytes
 * - `groups`: the state of each consumer group, as a text
 */

import { OMITTED } from '../../contract/convention/retention.ts'
import { CALLS, forEachCall, KEEP_RULES, type Script, scriptsOf } from './script.ts'

/** How many bytes of records one call reads. */
const PAGE_BYTES = 1_048_576
/** How many records of a partition one call deletes at most. */
export const TRIMMED_RECORDS = 1000

const LIBRARY = `
local base, call = KEYS[1], redis.call
local function key(name) return base .. ':' .. name end
local meta, groups, bell = key('meta'), key('groups'), key('bell')
local clock = call('TIME')
local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
local stored = call('HGET', meta, 'rules')

local function number(name) return tonumber(call('HGET', meta, name) or 0) end
local function sizeOf(fields) return #fields[2] + #fields[4] + #fields[6] end
local function oldestOf(stream, from) return call('XRANGE', stream, from or '-', '+', 'COUNT', 1)[1] end
local function offsetOf(record) return tonumber(string.match(record[1], '%d+')) - 1 end

-- The lowest offset of a partition that a group has not committed.
local function unreadFrom(partition)
  local least = math.huge
  for _, text in ipairs(call('HVALS', groups)) do
    local group = cjson.decode(text)
    local lives = group.keepMs == ${OMITTED.expires} or group.usedAt + group.keepMs >= now
    if lives then least = math.min(least, tonumber(group.partitions[partition + 1].next) or 0) end
  end
  return least
end

-- Removes the records that the rules of the topic do not keep.
local function trim(partition)
  local rules = stored and cjson.decode(stored) or {}
  if not (rules.keepMs or rules.keepCount or rules.keepBytes) then return end
  local stream, bytes, unread = key('p' .. partition), 'bytes' .. partition, nil
  for _ = 1, ${TRIMMED_RECORDS} do
    local oldest = oldestOf(stream)
    if not oldest then return end
    local isOld = rules.keepMs and oldest[2][8] + rules.keepMs <= now
    if isOld and rules.keepMs == ${OMITTED.keepMs} then unread = unread or unreadFrom(partition) end
    local isKept = not (isOld and offsetOf(oldest) < (unread or math.huge))
      and not (rules.keepCount and call('XLEN', stream) > rules.keepCount)
      and not (rules.keepBytes and number(bytes) > rules.keepBytes)
    if isKept then return end
    redis.pcall('XDEL', stream, oldest[1])
    redis.pcall('HINCRBY', meta, bytes, -sizeOf(oldest[2]))
  end
end
`

type TopicScript = 'publish' | 'read' | 'seek' | 'describe' | 'replace' | 'delete'

const BODIES: Readonly<Record<TopicScript, string>> = {
  /**
   * Publishes records: the rules and the number of partitions as `rules`, then for each record `partition, key, headers,
   * payload`. Returns its offset, or -1 and the number of partitions if that is another one.
   */
  publish: `
local wanted = cjson.decode(ARGV[1]).partitions
local partitions = number('partitions')
if partitions == 0 then
  call('HSET', meta, 'partitions', wanted)
  partitions = wanted
end
${KEEP_RULES}
local text = keep(ARGV[1], stored)
if partitions == wanted and stored ~= text then
  call('HSET', meta, 'rules', text)
  stored = text
end
local touched = {}
${CALLS}
${forEachCall(
  `
if partitions ~= wanted then return { -1, partitions } end
local partition = given[1]
local fields = { 'k', given[2], 'h', given[3], 'v', given[4], 't', now }
local place = call('HINCRBY', meta, 'end' .. partition, 1)
call('XADD', key('p' .. partition), place .. '-0', unpack(fields))
call('HINCRBY', meta, 'bytes' .. partition, sizeOf(fields))
touched[partition] = true
return { place - 1 }`,
)}
for partition in pairs(touched) do trim(partition) end
if next(touched) then call('PUBLISH', bell, 'w') end
return answers`,

  /**
   * Reads records: `partition, offset, count`. Returns the end of the partition, how long the next record has waited,
   * the records, and the time of the record before the offset.
   */
  read: `
local partition, from, count = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
trim(partition)
local stream, found, bytes = key('p' .. partition), {}, 0
local before = call('XRANGE', stream, ARGV[2] .. '-0', ARGV[2] .. '-0')[1]
while #found < count and bytes < ${PAGE_BYTES} do
  local page = call('XRANGE', stream, (from + 1) .. '-0', '+', 'COUNT', math.min(16, count - #found))
  if #page == 0 then break end
  for _, record in ipairs(page) do
    found[#found + 1] = record
    bytes = bytes + sizeOf(record[2])
    from = offsetOf(record) + 1
  end
end
local last = number('end' .. partition)
local later = from < last and #found > 0 and oldestOf(stream, (from + 1) .. '-0')
return { last, later and math.max(0, now - later[2][8]) or 0, found, before and before[2][8] or 0 }`,

  /** Finds the first record since a time: `partition, time`. Returns its offset, or the end of the partition. */
  seek: `
local partition, time = ARGV[1], tonumber(ARGV[2])
local stream, high = key('p' .. partition), number('end' .. partition)
local oldest = oldestOf(stream)
local low = oldest and offsetOf(oldest) or high
while low < high do
  local middle = math.floor((low + high) / 2)
  local record = oldestOf(stream, (middle + 1) .. '-0')
  if record and tonumber(record[2][8]) < time then low = offsetOf(record) + 1 else high = middle end
end
return low`,

  /**
   * Describes a partition: `partition, offset`. Returns its first offset, its end, the number of its records, their
   * bytes, the time of the newest one, and how long the record at the offset has waited.
   */
  describe: `
local partition = ARGV[1]
trim(partition)
local stream, last = key('p' .. partition), number('end' .. partition)
local oldest, newest = oldestOf(stream), call('XREVRANGE', stream, '+', '-', 'COUNT', 1)[1]
local later = oldestOf(stream, (ARGV[2] + 1) .. '-0')
return {
  oldest and offsetOf(oldest) or last, last, call('XLEN', stream), number('bytes' .. partition),
  newest and newest[2][8] or false, later and math.max(0, now - later[2][8]) or false,
}`,

  /** Replaces the state of a consumer group: `group, present, next`. Returns 0 if the present state is another one. */
  replace: `
if (call('HGET', groups, ARGV[1]) or '') ~= ARGV[2] then return 0 end
if ARGV[3] == '' then call('HDEL', groups, ARGV[1]) else call('HSET', groups, ARGV[1], ARGV[3]) end
return 1`,

  /** Deletes the topic. */
  delete: `
for partition = 0, number('partitions') - 1 do call('DEL', key('p' .. partition)) end
call('DEL', meta, groups)
call('PUBLISH', bell, 'x')
return 1`,
}

export const TOPIC_SCRIPTS: Readonly<Record<TopicScript, Script>> = scriptsOf(LIBRARY, BODIES)
