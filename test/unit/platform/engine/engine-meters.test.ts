import { expect, test } from 'vitest'
import type { GroupId, NodeId } from '../../../../src/base/identity.ts'
import { EngineMeters } from '../../../../src/platform/engine/engine-meters.ts'
import { allocateMeters, readMeters } from '../../../../src/telemetry/metric/memory.ts'
import { Meters } from '../../../../src/telemetry/metric/meters.ts'

test('the metric of events counts a repaired piece under its released label, `mended`', () => {
  const memory = allocateMeters()
  new EngineMeters(new Meters(memory)).observe({ type: 'piece-repaired', group: 1 as GroupId, from: 'b' as NodeId })
  const events = [...readMeters(memory)].filter(({ metric }) => metric.name === 'troupe_node_events_total')
  expect(events.filter(({ value }) => value > 0)).toMatchObject([{ labels: ['mended'], value: 1 }])
})
