import type { CallOptions } from '../../../contract/contract.ts'
import type { Operation } from './operation.ts'
import type { Router } from './router.ts'

/** Like `router.submit(operation, options).then(convert)`, with one promise instead of two. */
export function submitAs<Answer, Result>(
  router: Router,
  operation: Operation<Answer>,
  options: CallOptions,
  convert: (answer: Answer) => Result,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    const answered = (answer: Answer): void => {
      try {
        resolve(convert(answer))
      } catch (error) {
        reject(error)
      }
    }
    operation.resolve = answered
    operation.reject = reject
    router.admit(operation, options)
  })
}
