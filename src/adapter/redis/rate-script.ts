/** Lua for rate limits, which does the same as `contract/convention/rate.ts`. */

/**
 * The value of a key is only the counter `fullAt`, because drivers of version 0.3.0 can read nothing else. The rest of
 * the state is in a note, behind the revision of that value. So the write of an older driver makes it void.
 */
export const RATES: string = `
-- Returns the quotient and the remainder of a * b / m, for an m below 2^52. The product may be no safe integer.
local function divided(a, b, m)
  if a * b < 2 ^ 53 then
    local rest = math.fmod(a * b, m)
    return (a * b - rest) / m, rest
  end
  local times, over = divided(1, b, m)
  local quotient, rest = divided(math.floor(a / 2), b, m)
  quotient, rest = 2 * quotient, 2 * rest
  if rest >= m then quotient, rest = quotient + 1, rest - m end
  if a % 2 == 1 then quotient, rest = quotient + times, rest + over end
  if rest >= m then return quotient + 1, rest - m end
  return quotient, rest
end

local function fullAtOf(value)
  return readCounter(value) or string.byte(value, 2) == 150 and readCounter('\\1' .. string.sub(value, 3, 11))
end

local function readState(stored, revision)
  if not stored or string.sub(stored, 1, #revision) ~= revision then return end
  local at, count, part, units, micros = struct.unpack('>ddddd', stored, #revision + 1)
  return { at = at, count = count, part = part, units = units, micros = micros }
end

local function capped(count, part, rule)
  if count < rule.burst then return count, part end
  return rule.burst, 0
end

local function drained(state, count, part)
  local back, rest = divided(math.max(0, now - state.at), state.units, state.micros)
  count, part = count - back, part - rest
  if part < 0 then count, part = count - 1, part + state.micros end
  if count < 0 then return 0, 0 end
  return count, part
end

-- Returns the used units before the request. If the key changes, also its new value and the rest of its state.
local function spend(state, fullAt, rule)
  local interval = math.ceil(rule.micros / rule.units)
  local isCurrent = state and state.units == rule.units and state.micros == rule.micros and state.at <= now
  local count, part
  if isCurrent then
    count, part = drained(state, capped(state.count, state.part, rule))
  elseif state then
    count, part = drained(state, state.count, state.part)
    part = divided(part, rule.micros, state.micros)
  else
    count, part = divided(1, math.max(0, fullAt - now), interval)
    part = part * rule.units
  end
  local usedCount, usedPart = capped(count, part, rule)
  if usedCount + math.min(1, usedPart) + rule.cost <= rule.burst then count, part = usedCount + rule.cost, usedPart
  elseif isCurrent then return usedCount, usedPart end
  local keptCount, keptPart = capped(count, part, rule)
  fullAt = now + keptCount * interval + math.ceil(keptPart / rule.units)
  return usedCount, usedPart, fullAt, struct.pack('>ddddd', now, count, part, rule.units, rule.micros)
end
`
