/**
 * Feeds a parser with mutations of valid inputs. Each must give a value or a coded error, at a cost in proportion to
 * its size. An input with a new kind of outcome is mutated further. Only the campaign `fuzz` measures time.
 */

import { getHeapStatistics } from 'node:v8'
import { hashText } from '../../src/base/binary/hash.ts'
import { isTroupeError } from '../../src/base/error.ts'
import { pick, SeededRandom } from '../../src/base/random.ts'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import { type Material, mutate, stretcher } from './mutate.ts'

export interface Target {
  readonly name: string
  readonly parse: (input: Buffer) => unknown
  readonly samples: readonly Uint8Array[]
  /** The words of a text format. */
  readonly words?: readonly string[]
  /** Whether an error that is no `TroupeError` is a refusal, too. */
  readonly isRefusal?: (error: unknown) => boolean
}

/** Most binary formats read zeros as empty texts and lists, behind a byte for their kind. */
export const BLANKS: readonly Uint8Array[] = [0, 1, 2, 3, 4, 5].map((kind) => Buffer.alloc(96).fill(kind, 0, 1))

/** What any input may cost, and what each of its bytes adds. */
const [FREE_BYTES, BYTES_PER_BYTE] = [48 * 2 ** 20, 2000]
const [FREE_MS, MS_PER_BYTE] = [200, 0.02]
/** Eight times the size may take three times as long for each byte. A quadratic parser takes eight times as long. */
const GROWTH = { short: 8192, long: 65_536, mostRatio: 24, leastMs: 60 }
const STRETCH_EVERY = 200
const MOST_INPUTS = 2000

export function randomFor(name: string): SeededRandom {
  return new SeededRandom(Number(optionOf('seed') ?? 0) * 2 ** 32 + (hashText(name) >>> 0))
}

/**
 * Returns the findings.
 * @param count the inputs for each target in `npm test`. The campaign multiplies it by its size.
 */
export async function fuzz(count: number, ...targets: readonly Target[]): Promise<readonly string[]> {
  const findings: string[] = []
  for (const target of targets) findings.push(...(await findingsOf(target, count * sizeOf('fuzz', 1))))
  return findings
}

export async function findingsOf(target: Target, count: number): Promise<readonly string[]> {
  const random = randomFor(target.name)
  const inputs = [...target.samples]
  const material: Material = { inputs, words: target.words ?? [] }
  const kinds = new Set<string>()
  const findings = new Map<string, string>()
  const note = (fault: string | undefined, input: Buffer): void => {
    if (fault === undefined || findings.has(kindOf(fault))) return
    const shown = `${input.length} bytes: ${input.subarray(0, 160).toString('hex')}`
    findings.set(kindOf(fault), `${target.name}: ${fault} (${shown})`)
  }
  for (let made = 1; made <= count; made++) {
    const input = mutate(random, pick(random, inputs), material)
    const { kind, fault } = await judge(target, input)
    note(fault, input)
    if (fault !== undefined) continue
    if (!kinds.has(kind) && inputs.length < MOST_INPUTS) inputs.push(input)
    kinds.add(kind)
    if (made % STRETCH_EVERY > 0) continue
    const stretch = stretcher(random, input, material)
    note(await growthFault(target, stretch), stretch(64))
  }
  if (kinds.size < 2) findings.set('', `${target.name}: all inputs have the same outcome`)
  return [...findings.values()].slice(0, 5)
}

interface Outcome {
  readonly kind: string
  readonly fault: string | undefined
  readonly ms: number
}

/** Repeats a slow input, because a collection of garbage or the compiler may have taken the time. */
async function judge(target: Target, input: Buffer): Promise<Outcome> {
  const outcome = await attempt(target, input)
  const mostMs = FREE_MS + MS_PER_BYTE * input.length
  const isSlow = IS_CAMPAIGN && outcome.ms > mostMs && (await leastMs(target, input)) > mostMs
  return isSlow ? { ...outcome, fault: `it took ${outcome.ms} ms` } : outcome
}

async function growthFault(target: Target, stretch: (more: number) => Buffer): Promise<string | undefined> {
  const { fault, ms } = await attempt(target, stretch(IS_CAMPAIGN ? GROWTH.long : GROWTH.short))
  if (fault !== undefined || !IS_CAMPAIGN || ms < GROWTH.leastMs) return fault
  const [short, long] = [await leastMs(target, stretch(GROWTH.short)), await leastMs(target, stretch(GROWTH.long))]
  if (long < GROWTH.leastMs || long < GROWTH.mostRatio * short) return undefined
  // A parser may refuse the short input early, and work on the long one. So a still longer one decides.
  const longer = await leastMs(target, stretch(4 * GROWTH.long))
  return longer > 8 * long ? `four times the size took ${longer} ms instead of ${long}` : undefined
}

async function leastMs(target: Target, input: Buffer): Promise<number> {
  let least = Number.POSITIVE_INFINITY
  for (let tried = 0; tried < 3; tried++) least = Math.min(least, (await attempt(target, input)).ms)
  return least
}

async function attempt({ parse, isRefusal }: Target, input: Buffer): Promise<Outcome> {
  const [memory, time] = [usedBytes(), process.cpuUsage()]
  let [kind, fault]: [string, string | undefined] = ['', undefined]
  try {
    kind = shapeOf(await parse(input), 3)
  } catch (error) {
    kind = kindOf(String(error))
    const isCoded = isTroupeError(error) ? error.code !== 'INTERNAL' : isRefusal?.(error) === true
    if (!isCoded)
      fault = String(Object(error).stack ?? error)
        .split('\n', 3)
        .join()
  }
  const { user, system } = process.cpuUsage(time)
  const bytes = usedBytes() - memory
  if (bytes > FREE_BYTES + BYTES_PER_BYTE * input.length) fault ??= `it took ${bytes} bytes of memory`
  return { kind, fault, ms: (user + system) / 1000 }
}

function usedBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics()
  return used_heap_size + external_memory
}

function kindOf(message: string): string {
  return message.replaceAll(/'.*'|".*"|-?\d+/gs, '').slice(0, 120)
}

/** Describes a value without most of its content. */
function shapeOf(value: unknown, levels: number): string {
  if (typeof value === 'string') return /^[a-z-]{0,16}$/.test(value) && levels > 1 ? value : 'text'
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || levels === 0) return typeof value
  const parts: unknown[] = Array.isArray(value) ? value.slice(0, 2) : Object.values(value).slice(0, 12)
  return `(${parts.map((part) => shapeOf(part, levels - 1)).join()})`
}
