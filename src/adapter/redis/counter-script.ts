/** Lua that reads and writes counters: see `contract/convention/counter.ts`. */

/** Lua with `readCounter`, which returns nothing unless a value is a safe integer, and `counterBytes`. */
export const COUNTERS: string = `
local function readCounter(value)
  local codec, form = string.byte(value, 1, 2)
  if codec ~= 1 or not form then return end
  if #value == 2 then return form < 64 and form or form >= 224 and form - 256 end
  local layout = form == 203 and '>d' or ({
    [202] = '>f', [204] = '>I1', [205] = '>I2', [206] = '>I4', [208] = '>i1', [209] = '>i2', [210] = '>i4'
  })[form]
  if not layout or struct.size(layout) ~= #value - 2 then return end
  local number = struct.unpack(layout, value, 3)
  return number == math.floor(number) and math.abs(number) <= ${Number.MAX_SAFE_INTEGER} and number
end

local function counterBytes(count) return struct.pack('>BBd', 1, 203, count) end`
