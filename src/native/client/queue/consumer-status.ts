import { malformed } from '../../../base/binary/bytes.ts'
import type { ConsumerStatus } from '../../../contract/contract.ts'
import { readJson } from '../route/json.ts'

export function readConsumers(bytes: Uint8Array): readonly ConsumerStatus[] {
  const consumers = readJson(bytes, 'a list of consumers')
  if (!Array.isArray(consumers) || !consumers.every(isConsumer))
    throw malformed('each entry in a list of consumers must have the field `consumer`')
  return consumers
}

function isConsumer(facts: unknown): facts is ConsumerStatus {
  return typeof facts === 'object' && facts !== null && 'consumer' in facts
}
