import { ByteWriter } from '../../../src/base/bytes.ts'
import type { JournalLog } from '../../../src/cluster/eventual/log-journal.ts'
import type { LoggedData } from '../../../src/host/local-log.ts'

/** A local log in memory, which can be opened again. */
export class MemoryLocalLog implements JournalLog {
  records: Uint8Array[] = []
  data: LoggedData | undefined

  open(data: LoggedData): void {
    this.data ??= data
    for (const record of this.records) data.replay(record)
  }

  append(write: (record: ByteWriter) => void): void {
    const writer = new ByteWriter()
    write(writer)
    this.records.push(writer.take())
  }

  flush(): void {}

  sync(done: () => void): void {
    done()
  }
}
