import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { JournalLog } from '../../../../../src/native/engine/cluster/eventual/log-journal.ts'
import type { LoggedData } from '../../../../../src/native/engine/host/local-log.ts'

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
