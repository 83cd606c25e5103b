import { afterEach, beforeEach, expect, test } from 'vitest'
import { IS_CAMPAIGN, optionOf, sizeOf } from '../campaign.ts'
import { ProcessCluster } from './cluster.ts'
import { type CampaignResult, QueueCampaign } from './queue-campaign.ts'

const MINUTES = Number(optionOf('minutes') ?? 0.15)
const MESSAGES = sizeOf('queue-kills', 9_000)

const SECONDS_BETWEEN_KILLS = IS_CAMPAIGN ? 5 : 3

let cluster: ProcessCluster
beforeEach(async () => {
  cluster = await ProcessCluster.start()
})
afterEach(() => cluster.close())

test(
  `of ${MESSAGES} queued messages none is lost or out of order while nodes and consumers are killed, and each duplicate has a known cause`,
  async () => {
    const options = { messages: MESSAGES, keys: Math.min(1_000, Math.ceil(MESSAGES / 50)), seconds: MINUTES * 60 }
    const result = await new QueueCampaign(cluster, { ...options, secondsBetweenKills: SECONDS_BETWEEN_KILLS }).run()
    console.log(summary(result))
    expect(result.findings.violations).toEqual([])
    expect(result.findings.isClean).toBe(true)
    expect(result.findings.sent).toBeGreaterThanOrEqual(MESSAGES)
    expect(result.nodeKills).toBeGreaterThan(0)
  },
  120_000 + MINUTES * 240_000,
)

function summary({ findings, ...run }: CampaignResult): string {
  const { duplicates, violations, ...counts } = findings
  return JSON.stringify({
    ...run,
    ...counts,
    duplicates: Object.fromEntries(duplicates),
    violations: violations.length,
  })
}
