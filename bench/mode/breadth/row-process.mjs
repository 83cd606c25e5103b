/** Measures one row: both programs take turns at both sizes, first to warm up. */

import { setTimeout as sleep } from 'node:timers/promises'
import { cpuSeconds, endedChildrenSeconds } from '../../harness/cpu.mjs'
import { ROWS } from './rows.mjs'
import { Stage } from './stage.mjs'

/** The turns of a row, if none takes longer than it should. */
const TURNS = 40
const WARMING_SHARE = 0.45
/** A row that hangs fails after this time, plus five times its own. */
const PATIENCE_MS = 120_000
const REST = { ms: 50, busySeconds: 0.015, looks: 10 }

const name = process.argv[2]
const [seconds = 0, leastRounds = 0] = process.argv.slice(3).map(Number)
const stage = new Stage()
// Node writes a CPU profile only if the process exits by itself.
const end = () => void stage.site.close().then(() => process.exit(0))
for (const event of ['SIGTERM', 'SIGINT', 'disconnect']) process.on(event, end)
process.on('uncaughtException', fail)
setTimeout(() => fail(new Error('it does not end')), PATIENCE_MS + 5000 * seconds)
measure().then((costs) => process.send?.({ costs }), fail)

/** @param {unknown} error */
function fail(error) {
  process.send?.({ failure: error instanceof Error ? error.stack : String(error) }, () => {})
}

async function measure() {
  const row = ROWS.find((each) => each.name === name)
  if (row === undefined) throw new Error(`there is no row '${name}'`)
  if (Number.isNaN(usedSeconds())) throw new Error('only Linux tells the processor time of other processes')
  const turns = []
  for (const n of [row.size[0], 10 * row.size[0]]) turns.push(await row.ours(stage, n), await row.plain(stage, n))
  const began = performance.now()
  const isBefore = (/** @type {number} */ share) => performance.now() - began < 1000 * share * seconds
  do for (const turn of turns) await turn(seconds / TURNS)
  while (isBefore(WARMING_SHARE))
  const sides = turns.map((turn) => ({ turn, costs: /** @type {number[]} */ ([]) }))
  let before = await afterRest()
  for (let round = 0; round < leastRounds || isBefore(0.95); round++) {
    for (const { turn, costs } of sides) {
      const units = await turn(seconds / TURNS)
      const after = await afterRest()
      costs.push((1e6 * (after - before)) / units)
      before = after
    }
  }
  const [ours, plain, largeOurs, largePlain] = sides.map(({ costs }) => median(costs))
  return { ours: [ours, largeOurs], plain: [plain, largePlain] }
}

/** The processor time of this process, and of all that it has started. */
function usedSeconds() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6 + cpuSeconds(stage.site.pids) + endedChildrenSeconds()
}

/** Work that a turn leaves behind, such as a snapshot, counts for that turn. */
async function afterRest() {
  let used = usedSeconds()
  for (let look = 0, before = Number.NEGATIVE_INFINITY; look < REST.looks && used - before > REST.busySeconds; look++) {
    await sleep(REST.ms)
    before = used
    used = usedSeconds()
  }
  return used
}

/** @param {number[]} numbers */
function median(numbers) {
  const sorted = numbers.toSorted((one, other) => one - other)
  return ((sorted[(sorted.length - 1) >> 1] ?? 0) + (sorted[sorted.length >> 1] ?? 0)) / 2
}
