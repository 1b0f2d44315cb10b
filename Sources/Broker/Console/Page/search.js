// Searching the partitions of a topic, step by step.

// As `Scan.matchLimit`.
const pageLength = 50;

/**
 * One step. It may end where it began, if the records are still on their way from the bucket.
 * @param {Partition} p
 * @param {object} fields
 * @returns {Promise<Step>}
 */
async function scan(p, fields) {
  const { topic, index, leader } = p;
  const found = await call('scan', {
    topic,
    partition: index,
    leader,
    search: '',
    decoded: true,
    ...fields,
  });
  found.messages = found.messages.map((/** @type {Decoded} */ m) => ({
    ...m,
    topic,
    index,
    offset: BigInt(m.offset),
    time: BigInt(m.time),
    omittedHeaders: Number(m.omittedHeaders),
  }));
  if (found.skipped > 0) {
    report(
      Error(
        `${idOf(p)}: the batch before offset ${found.next} was skipped. ` +
          'It is damaged, or expands to more than 32 MiB.',
      ),
    );
  }
  return found;
}

// Reads one partition backwards. Kafka only reads forwards, so this goes window by window.
class BackwardCursor {
  /** Not handed out yet, the next one last. @type {Message[]} */
  matches = [];
  /** The time of the oldest message that has been searched. @type {number | bigint} */
  reached = Infinity;
  span = BigInt(pageLength);

  /** @type {{ next: bigint, matches: Message[], bytes: number, time?: bigint }} */
  window = null;

  /** @param {Partition} partition */
  constructor(partition) {
    this.partition = partition;
    this.searchedFrom = partition.end;
  }

  get hasMore() {
    return this.matches.length > 0 || this.searchedFrom > this.partition.start;
  }
  // The cursor with the highest rank goes next.
  get rank() {
    return this.matches.at(-1)?.time ?? this.reached;
  }

  /** One request. @param {string} search */
  async step(search) {
    const to = this.searchedFrom,
      from = larger(this.partition.start, to - this.span);
    const open = (this.window ??= { next: from, matches: [], bytes: 0 });
    const found = await scan(this.partition, { from: open.next, to, search });
    const isFirst = open.next === from;
    open.next = BigInt(found.next);
    // Empty offsets, as after a power cut, have let the window grow far into the records before them.
    if (isFirst && open.next > from && to - open.next > 100n * (open.next - from)) {
      this.span = (to - from) / 2n;
      this.window = null;
      return found;
    }
    open.matches = [...open.matches, ...found.messages].slice(-pageLength);
    open.bytes += Number(found.bytes);
    if (found.firstTime) open.time ??= BigInt(found.firstTime);
    if (open.next >= to) {
      // A full window may have dropped older matches: go on before the first one kept.
      const first = open.matches.length === pageLength ? open.matches[0] : null;
      this.searchedFrom = first?.offset ?? from;
      this.reached = first?.time ?? open.time ?? this.reached;
      if (!first && open.bytes < 1e6) this.span *= 4n;
      if (open.bytes > 8e6) this.span = this.span / 4n + 1n;
      this.matches = open.matches;
      this.window = null;
    }
    return found;
  }
}

// Reads one partition forwards, from its `start`. It is used like a BackwardCursor.
class ForwardCursor {
  /** @type {Message[]} */
  matches = [];
  /** @type {number | bigint} */
  reached = -Infinity;

  /** @param {Partition} partition */
  constructor(partition) {
    this.partition = partition;
    this.next = partition.start;
  }

  get hasMore() {
    return this.matches.length > 0 || this.next < this.partition.end;
  }
  get rank() {
    return -(this.matches.at(-1)?.time ?? this.reached);
  }

  /** @param {string} search */
  async step(search) {
    const range = { from: this.next, to: this.partition.end };
    const found = await scan(this.partition, { ...range, search, mode: 'oldest' });
    this.next = BigInt(found.next);
    this.matches = found.messages.reverse();
    if (found.firstTime) this.reached = this.matches[0]?.time ?? BigInt(found.firstTime);
    return found;
  }
}

// Merges partitions by time.
class Search {
  /** @type {Message[]} */
  found = [];
  bytes = 0;
  /** Why messages with a schema were searched as bytes, if any were. @type {string} */
  undecoded = null;

  /** @param {(BackwardCursor | ForwardCursor)[]} cursors @param {string} terms */
  constructor(cursors, terms) {
    this.cursors = cursors;
    this.terms = terms;
  }

  get hasMore() {
    return this.cursors.some(cursor => cursor.hasMore);
  }

  /**
   * Adds a page to `found`, or what there is after 5 s or 100 MB.
   * @param {() => boolean} isWanted
   */
  async proceed(isWanted) {
    const deadline = performance.now() + 5000,
      byteLimit = this.bytes + 100e6;
    const wanted = this.found.length + pageLength;
    this.wasCut = false;
    while (this.found.length < wanted && isWanted()) {
      const open = this.cursors.filter(c => (this.wasCut ? c.matches.length : c.hasMore));
      if (!open.length) break;
      const next = open.reduce((a, b) => (b.rank > a.rank ? b : a));
      if (next.matches.length) this.found.push(next.matches.pop());
      else if (performance.now() > deadline || this.bytes >= byteLimit) this.wasCut = true;
      else {
        const step = await next.step(this.terms);
        this.bytes += Number(step.bytes);
        this.undecoded ??= step.undecoded;
      }
    }
  }
}
