/** Planted bugs of data that has left the memory. */

const ARENA = 'test/unit/native/engine/records/value-arena.test.ts'
const MEMTABLE = 'test/unit/native/engine/machine/key-value/memtable.test.ts'
const SNAPSHOT = 'test/unit/native/engine/machine/shard/snapshot.test.ts'
const ROWS = 'test/unit/native/engine/records/rows.test.ts'
const QUEUE = 'test/unit/native/engine/machine/queue/cold.test.ts'
const FILES = 'test/unit/native/engine/host/cold/cold-files.test.ts'
const IMAGE_FILES = 'test/unit/native/engine/host/cold/image-files.test.ts'
const IMAGES = 'test/simulation/images.test.ts'

/** @type {import('../../scripts/canary.mjs').Canary[]} */
export const COLD_CANARIES = [
  {
    name: 'overwrite a value on the disk as if it were in memory',
    file: 'native/engine/records/value-arena.js',
    find: 'if (this.#slabAt(address) === undefined)\n            return false;',
    replace: '',
    suite: ARENA,
  },
  {
    name: 'forget that the last value read from the disk was replaced',
    file: 'native/engine/records/cold-slabs.js',
    find: 'this.#loaded = NOT_LOADED;',
    replace: '',
    suite: ARENA,
  },
  {
    name: 'delete the room of a map on the disk while a snapshot still reads it',
    file: 'native/engine/machine/key-value/memtable.js',
    find: 'if (this.#frozen.length === 0)\n            this.#values.discard();',
    replace: 'this.#values.discard();',
    suite: MEMTABLE,
  },
  {
    name: 'write a value to a snapshot whose memory has new values since it was read',
    file: 'native/engine/machine/shard/snapshot.js',
    find: 'const next = table.cursor();',
    replace: `const cursor = table.cursor();
      const read = (record = cursor()) => record && { ...record, key: { ...record.key }, value: { ...record.value } };
      let ahead = read();
      const next = () => { const record = ahead; ahead = record && read(); return record; };`,
    suite: SNAPSHOT,
  },
  {
    name: 'serve a damaged value from the disk',
    file: 'native/engine/host/cold/cold-files.js',
    find: 'xxHash32(viewOf(bytes), 0, bytes.length) !== this.#checksumOf(block, number)',
    replace: 'false',
    suite: FILES,
  },
  {
    name: 'trust a block in the cache because the block before it was intact',
    file: 'native/engine/host/cold/block-cache.js',
    find: 'cached.checked.fill(0);',
    replace: '',
    suite: FILES,
  },
  {
    name: 'return the last value read from the disk after its block was replaced',
    file: 'native/engine/host/cold/cold-files.js',
    find: 'this.#cache.deleted(block);',
    replace: '',
    suite: FILES,
  },
  {
    name: 'read a key that is longer than the heads in memory from these heads',
    file: 'native/engine/records/cold-slabs.js',
    find: ' && length <= this.#word(row, FIELD.headBytes)',
    replace: '',
    suite: ARENA,
  },
  {
    name: 'compare only the rest of a key in memory, and not the prefix of its slab',
    file: 'native/engine/records/heads.js',
    find: 'for (let at = 0; at < end - from; at++)',
    replace: 'for (let at = sharedBytes; at < end - from; at++)',
    suite: ARENA,
  },
  {
    name: 'mix the values of all regions in each slab',
    file: 'native/engine/records/regions.js',
    find: 'coldSlabs / SLABS_OF_REGION',
    replace: '0',
    suite: 'test/unit/native/engine/machine/key-value/chill.test.ts',
  },
  {
    name: 'let the keys of a slab share a prefix that not all of them have',
    file: 'native/engine/records/heads.js',
    find: 'same < shared && !free.has(slot)',
    replace: 'same === 0 && !free.has(slot)',
    suite: ARENA,
  },
  {
    name: 'trust the files with cold data of the previous process',
    file: 'native/engine/host/cold/cold-files.js',
    find: 'COLD_NAME.test(name) && !names.includes(name)',
    replace: 'false',
    suite: FILES,
  },
  {
    name: 'never reuse the room of deleted cold data',
    file: 'native/engine/host/cold/cold-files.js',
    find: 'const place = file.vacant.at(-1) ?? file.holders.length;',
    replace: 'const place = file.holders.length;',
    suite: FILES,
  },
  {
    name: 'read the value of another key with the same hash',
    file: 'native/engine/machine/key-value/memtable.js',
    find: '!isEqualSpan(this.#load(record, value), key)',
    replace: '!this.#load(record, value)',
    suite: MEMTABLE,
  },
  {
    name: 'change a page of rows that a snapshot shares',
    file: 'native/engine/records/rows.js',
    find: 'page.holders > 1 || ',
    replace: '',
    suite: ROWS,
  },
  {
    name: 'keep the old copy on the disk when a page of rows changes',
    file: 'native/engine/records/rows.js',
    find: 'this.#freeBlock(page);\n        page.isRecent = true;',
    replace: 'page.isRecent = true;',
    suite: ROWS,
  },
  {
    name: 'leave the old bytes of a slab in a new page of rows',
    file: 'native/engine/records/rows.js',
    find: 'page.doubles.fill(0);',
    replace: '',
    suite: ROWS,
  },
  {
    name: 'leave a page of rows on the disk when its queue is empty',
    file: 'native/engine/machine/queue/messages.js',
    find: 'this.#size === 0 && this.rows.isLong',
    replace: 'false',
    suite: QUEUE,
  },
  {
    name: 'start from an image whose last entry the log has lost',
    file: 'native/engine/host/cold/image-files.js',
    find: ' && log.chainAt(group, index) === header.chain',
    replace: '',
    suite: IMAGE_FILES,
  },
  {
    name: 'start from an image that is older than the snapshot',
    file: 'native/engine/host/cold/image-files.js',
    find: ' && snapshot.header.position.index <= index',
    replace: '',
    suite: IMAGE_FILES,
  },
  {
    name: 'start from an image whose cold blocks are damaged',
    file: 'native/engine/host/cold/image-files.js',
    find: 'blocks.some((block) => damaged.has(block))',
    replace: 'false',
    suite: IMAGE_FILES,
  },
  {
    name: 'go on loading an image whose blocks a full disk has taken',
    file: 'native/engine/host/cold/image-files.js',
    find: 'this.#images.get(group) !== image',
    replace: 'false',
    suite: IMAGE_FILES,
  },
  {
    name: 'keep the blocks of an image that was abandoned',
    file: 'native/engine/host/cold/image-draft.js',
    find: 'this.#cold.delete(block);',
    replace: ';',
    suite: IMAGE_FILES,
  },
  {
    name: 'give up a replica whose image is damaged in the middle',
    file: 'native/engine/cluster/group/execution.js',
    find: 'unreadable: failed,',
    replace: 'unreadable: (error) => { throw error; },',
    suite: IMAGES,
  },
  {
    name: 'finish an image before its large payloads are on the disk',
    file: 'native/engine/cluster/snapshot/imager.js',
    find: 'pieces.sync(group.id, (error) => guard(() => finish(error)));',
    replace: 'finish(undefined);',
    suite: IMAGES,
  },
  {
    name: 'keep the image of a map that was cleared',
    file: 'native/engine/cluster/snapshot/imager.js',
    find: ' && 2 * group.machine.coldMapBytes >= image.coldBytes',
    replace: '',
    suite: IMAGES,
  },
]
