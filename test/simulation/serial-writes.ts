import { vi } from 'vitest'
import { WriteOrder } from '../../src/native/client/route/write-order.ts'

/** Lets each write wait for the end of the one before, as it does when the two take different links. */
export function serializeWrites(): void {
  const holdsOn = Reflect.get(WriteOrder.prototype, 'holdsOn')
  vi.spyOn(WriteOrder.prototype, 'holdsOn').mockImplementation(function (this: WriteOrder, operation, link, session) {
    return holdsOn.call(this, operation, Object.create(link), session)
  })
}
