import { parseOptions } from '../../src/api/runtime/options.ts'
import type { Connect } from '../../src/native/client/route/links.ts'
import { type InlineEngine, startInlineEngine } from '../../src/platform/engine/inline-engine.ts'
import { ProcessLog } from '../../src/platform/log/process-log.ts'
import { connectChannel } from '../../src/platform/network/tcp-channel.ts'
import { conform } from '../conformance/conform.ts'
import { driverOf } from '../conformance/native-driver.ts'
import { freePorts } from './os-process.ts'

conform('native (three nodes, through one that forwards)', async () => {
  const engines = await threeNodes()
  const [entrance] = engines
  return driverOf(engines, async () => entrance.connect(), [entrance.address])
})

conform('native (three nodes, each leader directly over TCP)', async () => {
  const engines = await threeNodes()
  const connect: Connect = async (address) => {
    return (await connectChannel(address, { cluster: '' })).channel
  }
  return driverOf(
    engines,
    connect,
    engines.map(({ address }) => address),
    true,
  )
})

async function threeNodes(): Promise<readonly [InlineEngine, ...InlineEngine[]]> {
  const [first, ...others] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  if (first === undefined) throw new Error('three ports are at least one')
  const join = [first, ...others]
  const start = (listen: string): Promise<InlineEngine> => {
    const settings = parseOptions({ listen, join })
    return startInlineEngine(settings, new ProcessLog(settings))
  }
  return [await start(first), ...(await Promise.all(others.map(start)))]
}
