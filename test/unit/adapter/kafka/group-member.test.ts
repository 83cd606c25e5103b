import { expect, test, vi } from 'vitest'
import { KafkaCluster } from '../../../../src/adapter/kafka/cluster.ts'
import { KafkaGroupMember } from '../../../../src/adapter/kafka/group-member.ts'
import type { Call, Place } from '../../../../src/adapter/kafka/protocol/call.ts'
import type { KafkaConnection } from '../../../../src/adapter/kafka/protocol/connection.ts'
import { KafkaRefusal } from '../../../../src/adapter/kafka/protocol/refusal.ts'

const ADDRESS = { host: '127.0.0.1', port: 1 }
const PLACE = { topic: 'orders', partition: 0 }
const ANSWERS: Readonly<Record<string, unknown>> = {
  FindCoordinator: ADDRESS,
  JoinGroup: { group: 'g', member: 'm', generation: 1, members: [{ member: 'm', topics: ['orders'] }] },
  SyncGroup: [PLACE],
}

test('a member of a consumer group in Kafka continues after an error code that the driver does not know, and prints a warning', async () => {
  const cluster = new KafkaCluster([ADDRESS], { clientId: 'test', tls: undefined, login: undefined })
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  let refusals = 1
  const send = async ({ name }: Call<unknown>): Promise<unknown> => {
    if (name === 'JoinGroup' && refusals-- > 0) throw new KafkaRefusal(-1)
    return ANSWERS[name]
  }
  vi.spyOn(cluster, 'connect').mockResolvedValue({ send } as unknown as KafkaConnection)
  const options = { group: 'g', places: [PLACE], sessionMs: 60_000 }
  const assigned = vi.fn<(places: readonly Place[]) => void>()
  const member = new KafkaGroupMember(cluster, 'test', options, { assigned, lost: () => {} })
  const running = member.run()
  await Promise.race([vi.waitFor(() => expect(assigned).toHaveBeenCalledWith([PLACE]), { timeout: 60_000 }), running])
  expect(warn.mock.calls).toEqual([[expect.stringContaining('JoinGroup'), expect.anything()]])
  warn.mockRestore()
  await member.leave()
  await running
  cluster.close()
})
