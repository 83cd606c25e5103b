/** Finds the machine command in a request. */

import { settledCommand } from './delivery.ts'
import { OPERATION, type Request } from './request.ts'

/** Whether the bytes of a request with this operation are a machine command. */
export function isCommand(operation: number): boolean {
  return (
    operation === OPERATION.command || operation === OPERATION.commandOnLeader || operation === OPERATION.commandOnAll
  )
}

export function commandOf({ operation, bytes }: Request): Uint8Array | undefined {
  if (isCommand(operation)) return bytes
  return operation === OPERATION.settle ? settledCommand(bytes) : undefined
}
