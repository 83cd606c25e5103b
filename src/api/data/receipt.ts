/** The option of reads that want a receipt in any case. */

import { checkFlag } from '../../base/argument.ts'

/** An option of `get` on all kinds of maps. */
export interface ReceiptOption {
  /**
   * With `true`, the call resolves with an object also if the key is absent. Its `value` is then undefined, and its
   * `receipt` says how far to trust that.
   */
  readonly receipt?: boolean
}

/** The option with which `get` always resolves with an object. */
export interface WithReceipt {
  readonly receipt: true
}

export function checkReceipt({ receipt }: ReceiptOption): void {
  if (receipt !== undefined) checkFlag('receipt', receipt)
}
