// Kafka's encoding of the requests that the page sends.

const utf8 = new TextDecoder();
// A name that begins with a byte-order mark is another name than the one without it.
const exactUTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

// A layout is a number's size in bytes, f64, text, blob, [element] or {field: layout}.
// In a response, {orNull: layout} is a structure that may be null, and a field of the layout
// `apusNumber` is the 64-bit number in Apus's tagged field, if there is one.
// `{tag, of: layout}` is any other tagged field.
// `apusGaps` asks for skipped offsets, or lists them.
// 64-bit numbers are BigInts, so none is rounded. All versions here are flexible (KIP-482).
const [i8, i16, i32, i64, f64, text, blob] = [1, 2, 4, 8, 'f64', 'text', 'blob'];
const [apusNumber, apusTag] = ['apusNumber', 0x4150];
const [apusGaps, gapsTag] = ['apusGaps', 0x4152];
/** @param {object} fields */
const perPartition = fields => [{ name: text, partitions: [{ index: i32, ...fields }] }];
/** @param {object} fields */
const withID = fields =>
  [{ name: text, idHigh: i64, idLow: i64, partitions: [{ index: i32, ...fields }] }];
const outcome = { error: i16, message: text };
const setting = { name: text, value: text, readOnly: i8, source: i8, sensitive: i8 };
const assignment = { topics: [{ idHigh: i64, idLow: i64, name: text, partitions: [i32] }] };
const tasks = [{ subtopology: text, partitions: [i32] }];
const roles = { active: tasks, standby: tasks, warmup: tasks };
const pairs = [{ key: text, value: text }];
const ownTopics = [{ name: text, partitions: i32, replicas: i16, settings: pairs }];
const taskOffsets = [{ subtopology: text, partition: i32, offset: i64 }];
const binding = { type: i8, name: text, pattern: i8, principal: text, host: text,
  operation: i8, permission: i8 };
const entity = [{ type: text, name: text }];

const voter = { id: i32, diskHigh: i64, diskLow: i64, end: i64, fetched: i64, caughtUp: i64 };

/** @type {Record<string, [version: number, request: Layout, response: object]>} */
const apis = {
  Metadata: [9, { topics: [{ name: text }], create: i8, clusterRights: i8, topicRights: i8 }, {
    brokers: [{ id: i32, host: text, port: i32, rack: text }], cluster: text, controller: i32,
    topics: [{ error: i16, name: text, internal: i8, partitions: [{
      error: i16, index: i32, leader: i32, epoch: i32,
      replicas: [i32], isr: [i32], offline: [i32] }], rights: i32 }], rights: i32 }],
  ListOffsets: [6,
    { replica: i32, isolation: i8, topics: perPartition({ epoch: i32, time: i64 }),
      gaps: apusGaps },
    { topics: perPartition({ error: i16, time: i64, offset: i64, epoch: i32, gaps: apusGaps }) }],
  OffsetFetch: [8, { groups: [{ name: text, topics: [{}] }], stable: i8 }, { groups: [{
    name: text, topics: perPartition({ offset: i64, epoch: i32, note: text, error: i16 }),
    error: i16 }] }],
  ListGroups: [5, { states: [text], types: [text] },
    { error: i16, groups: [{ name: text, protocol: text, state: text, type: text }] }],
  DescribeGroups: [5, { names: [text], rights: i8 }, { groups: [{
    error: i16, name: text, state: text, protocol: text, assignor: text,
    members: [{ id: text, instance: text, client: text, host: text, wants: blob, has: blob }],
    rights: i32 }] }],
  ConsumerGroupDescribe: [0, { names: [text], rights: i8 }, { groups: [{
    ...outcome, name: text, state: text, epoch: i32, targetEpoch: i32, assignor: text,
    members: [{ id: text, instance: text, rack: text, epoch: i32, client: text, host: text,
      wants: [text], pattern: text, has: assignment, target: assignment }], rights: i32 }] }],
  ShareGroupDescribe: [1, { names: [text], rights: i8 }, { groups: [{
    ...outcome, name: text, state: text, epoch: i32, targetEpoch: i32, assignor: text,
    members: [{ id: text, rack: text, epoch: i32, client: text, host: text, wants: [text],
      has: assignment }], rights: i32 }] }],
  StreamsGroupDescribe: [0, { names: [text], rights: i8 }, { groups: [{
    ...outcome, name: text, state: text, epoch: i32, targetEpoch: i32,
    topology: { orNull: { epoch: i32, parts: [{
      id: text, sources: [text], sinks: [text], changelogs: ownTopics, repartitioned: ownTopics }] } },
    members: [{ id: text, epoch: i32, instance: text, rack: text, client: text, host: text,
      topologyEpoch: i32, process: text, endpoint: { orNull: { host: text, port: i16 } }, tags: pairs,
      offsets: taskOffsets, ends: taskOffsets, has: roles, target: roles, classic: i8 }],
    rights: i32 }] }],
  DescribeShareGroupOffsets: [1, { groups: [{ name: text, topics: [{}] }] }, { groups: [{
    name: text, topics: withID({ offset: i64, epoch: i32, unfinished: i64, ...outcome,
      waiting: { tag: 10000, of: i64 }, next: { tag: 10001, of: i64 },
      kept: { tag: 10002, of: i64 }, keptOffsets: { tag: 10003, of: [i64] } }),
    ...outcome }] }],
  DescribeConfigs: [4,
    { owners: [{ type: i8, name: text, keys: [text] }], synonyms: i8, meanings: i8 },
    { results: [{ ...outcome, type: i8, name: text, settings: [{ ...setting,
      synonyms: [{ name: text, value: text, source: i8 }], type: i8, meaning: text }] }] }],
  DescribeLogDirs: [4, { topics: [{ name: text, partitions: [i32] }] }, {
    error: i16, directories: [{ error: i16, path: text,
      topics: perPartition({ size: i64, lag: i64, future: i8, withArchive: apusNumber }),
      total: i64, free: i64 }] }],
  DescribeQuorum: [2, { topics: perPartition({}) }, { ...outcome,
    topics: perPartition({ ...outcome, leader: i32, epoch: i32, committed: i64,
      voters: [voter], observers: [voter] }),
    nodes: [{ id: i32, listeners: [{ name: text, host: text, port: i16 }] }] }],
  DescribeAcls: [2, binding, { ...outcome, resources: [{ type: i8, name: text, pattern: i8,
    acls: [{ principal: text, host: text, operation: i8, permission: i8 }] }] }],
  DescribeClientQuotas: [1, { filters: [{}], strict: i8 },
    { ...outcome, entries: [{ entity, values: [{ key: text, value: f64 }] }] }],
  DescribeUserScramCredentials: [0, { users: [{}] }, { ...outcome,
    results: [{ name: text, ...outcome, credentials: [{ mechanism: i8, iterations: i32 }] }] }],
  ListTransactions: [0, { states: [text], producers: [i64] },
    { error: i16, unknown: [text], transactions: [{ name: text, producer: i64, state: text }] }],
  DescribeTransactions: [0, { names: [text] }, { transactions: [{
    error: i16, name: text, state: text, timeout: i32, began: i64, producer: i64, epoch: i16,
    topics: [{ name: text, partitions: [i32] }] }] }],
  ListPartitionReassignments: [0, { timeout: i32, topics: [{}] },
    { ...outcome, topics: perPartition({ replicas: [i32], adding: [i32], removing: [i32] }) }],
  CreateTopics: [5, {
    topics: [{ name: text, count: i32, replicas: i16, places: [{}], settings: [{}] }],
    timeout: i32, dryRun: i8 },
    { results: [{ name: text, ...outcome, count: i32, replicas: i16, settings: [setting] }] }],
  DeleteTopics: [5, { names: [text], timeout: i32 }, { results: [{ name: text, ...outcome }] }],
  CreatePartitions: [2,
    { topics: [{ name: text, count: i32, places: [{}] }], timeout: i32, dryRun: i8 },
    { results: [{ name: text, ...outcome }] }],
  IncrementalAlterConfigs: [1, {
    owners: [{ type: i8, name: text, settings: [{ name: text, unset: i8, value: text }] }],
    dryRun: i8 }, { results: [{ ...outcome, type: i8, name: text }] }],
  OffsetCommit: [8, { group: text, generation: i32, member: text, instance: text,
    topics: perPartition({ offset: i64, epoch: i32, note: text }) },
    { topics: perPartition({ error: i16 }) }],
  AlterShareGroupOffsets: [0, { group: text, topics: perPartition({ offset: i64 }) },
    { ...outcome, topics: withID(outcome) }],
  ResendShareRecords: [0,
    { group: text, action: i8, topic: text, index: i32, first: i64, last: i64, targets: [text] },
    { ...outcome, count: i64, skipped: i64, reason: text, next: i64, end: i64 }],
  DeleteGroups: [2, { names: [text] }, { results: [{ name: text, error: i16 }] }],
  CreateAcls: [2, { acls: [binding] }, { results: [outcome] }],
  DeleteAcls: [2, { filters: [binding] },
    { results: [{ ...outcome, matches: [{ ...outcome, ...binding }] }] }],
  AlterClientQuotas: [1,
    { entries: [{ entity, changes: [{ key: text, value: f64, remove: i8 }] }], dryRun: i8 },
    { results: [{ ...outcome, entity }] }],
  AlterUserScramCredentials: [0, { deletions: [{ name: text, mechanism: i8 }],
    upsertions: [{ name: text, mechanism: i8, iterations: i32, salt: blob, salted: blob }] },
    { results: [{ name: text, ...outcome }] }],
};

/**
 * What is left out is 0 or null.
 * @param {Layout} layout
 * @param {Decoded} value
 * @param {number[]} out
 */
function encode(layout, value, out) {
  if (typeof layout === 'number') {
    const number = BigInt(value ?? 0);
    if (BigInt.asIntN(8 * layout, number) !== number) throw Error(`${value} is too large.`);
    for (let byte = layout; byte--;) out.push(Number(number >> BigInt(8 * byte) & 255n));
  } else if (layout === f64) {
    const view = new DataView(new ArrayBuffer(8));
    view.setFloat64(0, value ?? 0);
    out.push(...new Uint8Array(view.buffer));
  } else if (value == null) {
    out.push(0);
  } else if (layout === text || layout === blob || Array.isArray(layout)) {
    const items = layout === text ? new TextEncoder().encode(value) : value;
    encodeVarint(items.length + 1, out);
    for (const item of items) {
      if (Array.isArray(layout)) encode(layout[0], item, out);
      else out.push(item);
    }
  } else {
    let tagged = [0];
    for (const [name, part] of Object.entries(layout)) {
      if (part !== apusGaps) encode(part, value[name], out);
      else if (value[name]) tagged = [1, gapsTag, 0];
    }
    for (const n of tagged) encodeVarint(n, out);
  }
  return out;
}

/** @param {number} n @param {number[]} out */
function encodeVarint(n, out) {
  for (; n > 127; n >>= 7) out.push(n & 127 | 128);
  out.push(n);
}

/** @param {Layout} whole @param {ArrayBuffer} buffer */
function decode(whole, buffer) {
  const view = new DataView(buffer);
  let position = 0;
  /** @param {number} count */
  const take = count => (position += count) - count;
  /** @returns {number} */
  function varint() {
    const byte = view.getUint8(position++);
    return byte < 128 ? byte : byte - 128 + 128 * varint();
  }
  /** @param {Layout} layout @returns {Decoded} */
  function read(layout) {
    switch (layout) {
      case i8: return view.getInt8(take(1));
      case i16: return view.getInt16(take(2));
      case i32: return view.getInt32(take(4));
      case i64: return view.getBigInt64(take(8));
      case f64: return view.getFloat64(take(8));
      case text: case blob: {
        const length = varint() - 1;
        if (length < 0) return null;
        const bytes = new Uint8Array(buffer, take(length), length);
        return layout === text ? exactUTF8.decode(bytes) : bytes;
      }
    }
    if (Array.isArray(layout)) {
      const items = [];
      for (let left = varint() - 1; left > 0; left--) items.push(read(layout[0]));
      return items;
    }
    const { orNull } = /** @type {Decoded} */ (layout);
    if (orNull) return read(i8) < 0 ? null : read(orNull);
    /** @type {Decoded} */
    const fields = {};
    let taggedName;
    for (const name in /** @type {object} */ (layout)) {
      const part = /** @type {Decoded} */ (layout)[name];
      if (part === apusNumber) taggedName = name;
      else if (part === apusGaps) fields.gaps = [];
      else if (!part.tag) fields[name] = read(part);
    }
    for (let tagged = varint(); tagged > 0; tagged--) {
      const [tag, start] = [varint(), take(varint())];
      if (taggedName && tag === apusTag) fields[taggedName] = view.getBigInt64(start);
      for (let at = start; tag === gapsTag && at + 16 <= position; at += 16)
        fields.gaps?.push([view.getBigInt64(at), view.getBigInt64(at + 8)]);
      for (const [name, part] of Object.entries(/** @type {Decoded} */ (layout)))
        if (part.tag === tag) fields[name] = decode(part.of, buffer.slice(start, position));
    }
    return fields;
  }
  return read(whole);
}

/**
 * The assignment of a member of a classic group. Any client writes it, so it may be malformed.
 * @param {Uint8Array} bytes
 * @returns {Partition[]}
 */
function decodeAssignment(bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const partitions = [];
  let position = 2;
  const next = () => view.getInt32((position += 4) - 4);
  try {
    for (let topics = next(); topics > 0; topics--) {
      const start = position + 2;
      position = start + view.getUint16(position);
      const topic = utf8.decode(bytes.subarray(start, position));
      for (let left = next(); left > 0; left--) partitions.push({ topic, index: next() });
    }
  } catch {
    return [];
  }
  return partitions;
}
