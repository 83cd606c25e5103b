/**
 * Helpers for the scenarios in fault/, and for other tests with limits of time. Each starts real processes,
 * lets something happen to them, and measures the result.
 */

import { writeFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { IS_CAMPAIGN, REPORT_FILE } from '../campaign.ts'
import { type ClusterOptions, ProcessCluster } from './cluster.ts'
import { Load, type LoadOptions, type LoadResult } from './load.ts'
import { endAll } from './os-process.ts'

/** The load under which a cluster promises short pauses while its members change or restart. */
export const FULL_LOAD = { workers: 32, writesPerSecond: 500 } as const
/** The rate of other scenarios. It leaves the processors to the nodes, and to scenarios that run at the same time. */
const WRITES_PER_SECOND = 100
/** The share of its rate that a load may miss. */
const MOST_MISSED = 0.05

interface Limits {
  readonly longestWriteMs?: number
  /** The rate that the load must have reached. */
  readonly writesPerSecond?: number
}

/** As many keys as are needed for one in each shard, almost certainly. */
const PROBES: readonly string[] = Array.from({ length: 128 }, (_, at) => `probe-${at}`)
export const probes = defineMap<string>('probes')

export class Stage {
  readonly figures: Record<string, number> = {}
  readonly #context: TestContext
  readonly #cleanUps: (() => unknown)[] = []
  /** The measured values that are above their limits. */
  readonly exceeded: string[] = []

  constructor(context: TestContext) {
    this.#context = context
  }

  async cluster(options?: ClusterOptions): Promise<ProcessCluster> {
    const cluster = await ProcessCluster.start(options)
    this.afterwards(() => cluster.close())
    return cluster
  }

  /** Starts a load at a fixed rate. */
  load(client: Troupe, options?: LoadOptions): Load {
    return new Load(client, { writesPerSecond: WRITES_PER_SECOND, ...options })
  }

  /** Calls the function when the scenario has ended. */
  afterwards(cleanUp: () => unknown): void {
    this.#cleanUps.push(cleanUp)
  }

  /** Ends the scenario here, as one that did not run, unless the machine has a tool. */
  needs(hasTool: boolean, tool: string): void {
    if (!hasTool) this.#context.skip(`it needs ${tool}`)
  }

  /**
   * Notes a measured value. Its limit counts only in a campaign: the tests share the machine, and must not depend on its
   * speed. Of several values with one name, the highest is kept.
   */
  measure(name: string, value: number, most: number = Number.POSITIVE_INFINITY): void {
    const rounded = Math.round(value)
    this.figures[name] = Math.max(rounded, this.figures[name] ?? rounded)
    if (rounded > most) this.exceeded.push(`${name} is ${rounded}, and its limit ${most}`)
  }

  /** Notes the rate that a load has reached. In a campaign, it must come close to the wanted one. */
  measureRate(name: string, rate: number, wanted = 0): void {
    this.measure(name, rate)
    if (rate < wanted * (1 - MOST_MISSED)) this.exceeded.push(`${name} is ${Math.round(rate)}, and should be ${wanted}`)
  }

  /** Ends the load. No acknowledged write may be lost, and the history must be linearizable. Returns failed calls. */
  async finish(load: Load, client: Troupe, limits: Limits = {}): Promise<Pick<LoadResult, 'failed' | 'unknown'>> {
    const result = await load.finish(client)
    expectNothingLost(result)
    const { acknowledgedWrites, writesPerSecond, p99WriteMs, longestWriteMs, failed, unknown } = result
    this.measure('acknowledgedWrites', acknowledgedWrites)
    this.measureRate('writesPerSecond', writesPerSecond, limits.writesPerSecond)
    this.measure('p99WriteMs', p99WriteMs)
    this.measure('longestWriteMs', longestWriteMs, limits.longestWriteMs)
    return { failed, unknown }
  }

  async cleanUp(): Promise<void> {
    for (const cleanUp of this.#cleanUps.reverse()) await cleanUp()
    await endAll()
  }
}

function expectNothingLost({ lost, verdict, acknowledgedWrites }: LoadResult): void {
  expect(acknowledgedWrites).toBeGreaterThan(0)
  expect({ lost, verdict }).toMatchObject({ lost: [], verdict: { verdict: 'linearizable' } })
}

/** Writes to every shard. Returns how long it took until all have accepted the write. */
export async function writeEverywhere(client: Troupe, value: string): Promise<number> {
  const began = performance.now()
  await Promise.all(PROBES.map((key) => client.map(probes).set(key, value, { timeout: 120_000 })))
  return performance.now() - began
}

/** The nodes, with the one that leads most groups first. */
export async function byLeadership(cluster: ProcessCluster): Promise<readonly string[]> {
  const { groups } = await cluster.healthy()
  const leads = (node: string): number => groups.filter(({ leader }) => leader === node).length
  return cluster.names.toSorted((one, other) => leads(other) - leads(one))
}

/** Runs a test on a stage. In a campaign, prints the figures, and returns those that miss their limits. */
async function play(context: TestContext, run: (stage: Stage) => Promise<void>): Promise<readonly string[]> {
  const stage = new Stage(context)
  context.onTestFinished(({ task: { result } }) => {
    if (REPORT_FILE === undefined) return
    const { state = 'fail', errors, note } = { note: undefined, ...result }
    writeFileSync(REPORT_FILE, JSON.stringify({ state, reason: note ?? errors?.[0]?.message, figures: stage.figures }))
  })
  try {
    await run(stage)
    return IS_CAMPAIGN ? stage.exceeded : []
  } finally {
    if (IS_CAMPAIGN) console.log(JSON.stringify(stage.figures))
    await stage.cleanUp()
  }
}

/** Returns the function of a test that runs on a stage, and is no scenario. */
export function staged(run: (stage: Stage) => Promise<void>): (context: TestContext) => Promise<void> {
  return async (context) => expect(await play(context, run)).toEqual([])
}

/** Defines a scenario, with the name of its campaign, and a sentence about what must be true. */
export function scenario(name: string, sentence: string, run: (stage: Stage) => Promise<void>): void {
  test(`${name}: ${sentence}`, async (context) => expect(await play(context, run)).toEqual([]))
}
