/** Defines a script in Lua that Redis runs as one transaction. */

import { createHash } from 'node:crypto'
import { OMITTED } from '../../contract/convention/retention.ts'

export interface Script {
  readonly text: string
  /** The name by which Redis remembers the script. */
  readonly sha: string
}

export function scriptOf(text: string): Script {
  return { text, sha: createHash('sha1').update(text).digest('hex') }
}

/** Makes a script of each body, which begins with the functions that they share. */
export function scriptsOf<Name extends string>(
  library: string,
  bodies: Readonly<Record<Name, string>>,
): Readonly<Record<Name, Script>> {
  const scripts = Object.entries<string>(bodies).map(([name, body]) => [name, scriptOf(library + body)])
  return Object.fromEntries(scripts)
}

/**
 * Lua that runs `body` for each call of a run, and then has the list of their answers in `answers`.
 *
 * @param body finds the arguments of its call in `given`, and those of all calls in `calls`
 */
export function forEachCall(body: string): string {
  return `
local function one(given)${body}
end
local answers = {}
for at, given in ipairs(calls) do answers[at] = one(given) end`
}

/** Lua that reads the calls of a run, which are its last argument; see `packCalls`. */
export const CALLS = `
local calls = cmsgpack.unpack(ARGV[#ARGV])`

/** Lua with `whole`, which writes all digits of a number. `%.0f` is several times slower, and `%d` may have only 32 bits. */
export const WHOLE = `
local format = string.format
local function whole(number)
  if number < 1e8 then return format('%d', number) end
  local low = number % 1e8
  return format('%d%08d', (number - low) / 1e8, low)
end`

/**
 * Lua with `later`, which joins commands of one kind on one key, because Redis spends most time on the call itself.
 * `call` first runs what waits for its key. A script must end with `flush()`.
 */
export const COMMANDS = `
local waiting = {}
local function runWaiting(name)
  local words = waiting[name]
  waiting[name] = nil
  redis.call(unpack(words))
end
local function call(command, ...)
  if waiting[(...)] then runWaiting((...)) end
  return redis.call(command, ...)
end
local function later(command, name, first, second)
  local words = waiting[name]
  if words and (words[1] ~= command or #words > 1000) then
    runWaiting(name)
    words = nil
  end
  if not words then
    words = { command, name }
    waiting[name] = words
  end
  local length = #words
  words[length + 1], words[length + 2] = first, second
end
local function flush()
  for name in pairs(waiting) do runWaiting(name) end
end`

/** Defines `keep(text, stored)`, which returns the rules to store: see `keptRules`. Rules without a limit are absent. */
export const KEEP_RULES: string = `
local function keep(text, stored)
  if not stored or text == stored then return text end
  local given, old, isChanged = cjson.decode(text), cjson.decode(stored), false
  for _, rule in ipairs(given.omitted or {}) do
    if old[rule] ~= given[rule] and not (rule == 'keepMs' and old[rule] == ${OMITTED.keepMs}) then
      given[rule], isChanged = old[rule], true
    end
  end
  if not isChanged then return text end
  given.omitted = nil
  return cjson.encode(given)
end`
