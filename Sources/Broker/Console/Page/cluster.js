// What the views want to know of brokers and partitions.

const [latest, earliest] = [-1, -2];
// UNKNOWN_TOPIC_OR_PARTITION
const unknownTopic = 3;
/** @template T @param {T} a @param {T} b */
const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
/** @param {bigint} a @param {bigint} b */
const larger = (a, b) => (a > b ? a : b);
/** @param {bigint} a @param {bigint} b */
const smaller = (a, b) => (a < b ? a : b);
/** @param {Partition} p */
const idOf = p => `${p.topic}-${p.index}`;
/** @template T, U @param {Iterable<T>} items @param {(item: T) => Promise<U>} work */
const forAll = (items, work) => Promise.all([...items].map(work));
/**
 * What is not known is undefined, and so is all that is computed from it.
 * @param {bigint[]} values
 */
const sum = values =>
  values.includes(undefined) ? undefined : values.reduce((a, b) => a + b, 0n);
/** @param {bigint} from @param {bigint} to */
const distance = (from, to) => (from >= 0 && to >= 0 ? larger(to - from, 0n) : undefined);
/** @param {Partition} p @param {bigint} from */
function messagesFrom(p, from) {
  const all = distance(from, p.end);
  const gaps = (p.gaps ?? []).map(([a, b]) => distance(larger(a, from), smaller(b, p.end)));
  return all && all - sum(gaps);
}

/** @param {{ name: string, partitions: Decoded[] }[]} topics */
const flatten = topics =>
  topics.flatMap(t => t.partitions.map(p => ({ ...p, topic: t.name })));
/** @template T @param {(T & Partition)[]} partitions @param {(p: T) => unknown} entry */
const nest = (partitions, entry) =>
  [...Map.groupBy(partitions, p => p.topic)].map(([name, list]) => ({
    name,
    partitions: list.map(entry),
  }));

/**
 * Of all topics, or of those named.
 * @param {string[]} [names]
 * @returns {Promise<Cluster>}
 */
const metadata = names => kafka('Metadata', { topics: names?.map(name => ({ name })) });

/**
 * The brokers that failed to respond, and whether a probe of each is under way.
 * @type {Map<number, boolean>}
 */
const silentBrokers = new Map();

/** Finds out in the background whether a silent broker is back. @param {number} id */
function probe(id) {
  if (silentBrokers.get(id)) return;
  silentBrokers.set(id, true);
  kafka('Metadata', { topics: [] }, id).then(
    () => silentBrokers.delete(id),
    () => silentBrokers.set(id, false),
  );
}

/**
 * Asks each of the brokers. Those that fail are reported, and the others still count. A broker
 * that hangs is waited for only once.
 * @template T
 * @param {Iterable<number>} brokers
 * @param {(id: number) => Promise<T[]>} ask
 * @returns {Promise<{ found: T[], failed: number[] }>}
 */
async function gather(brokers, ask) {
  /** @type {number[]} */
  const failed = [];
  const answers = await forAll(brokers, async id => {
    try {
      if (!silentBrokers.has(id)) return await ask(id);
      probe(id);
      report(Error(`Broker ${id} did not respond. Check that it is running.`));
    } catch (error) {
      if (error.cause === 503 && !silentBrokers.has(id)) silentBrokers.set(id, false);
      report(error);
    }
    failed.push(id);
    return [];
  });
  return { found: answers.flat(), failed: failed.sort(compare) };
}

/**
 * Asks every coordinator. `gap` says why the result may be incomplete, if it may be.
 * @template T
 * @param {string} topic The coordinators' internal topic.
 * @param {(id: number) => Promise<T[]>} ask
 */
async function askCoordinators(topic, ask) {
  const { brokers, topics } = await metadata([topic]);
  const { found, failed } = await gather(brokers.map(b => b.id), ask);
  const offline = flatten(topics).filter(p => p.leader < 0).length;
  const reasons = [
    failed.length && `${failed.map(id => `broker ${id}`).join(', ')} could not be asked`,
    offline && `${topic} has ${counted(offline, 'partition')} without a leader`,
  ];
  return { found, gap: reasons.filter(Boolean).join(', and ') };
}

/**
 * Sets `field` of each partition to its offset at `time`.
 * @param {Partition[]} partitions
 * @param {'start' | 'end' | 'atTime'} field
 * @param {number} time
 */
async function addOffsets(partitions, field, time) {
  const byLeader = Map.groupBy(
    partitions.filter(p => p.leader >= 0),
    p => p.leader,
  );
  const gaps = field === 'end';
  const { found } = await gather(byLeader.keys(), async leader => {
    const topics = nest(byLeader.get(leader), p => ({ index: p.index, epoch: -1, time }));
    return flatten((await kafka('ListOffsets', { topics, gaps }, leader)).topics);
  });
  const offsets = new Map(found.filter(p => !p.error).map(p => [idOf(p), p]));
  for (const p of partitions) {
    const one = offsets.get(idOf(p));
    p[field] = one?.offset;
    if (gaps) p.gaps = one?.gaps;
  }
}

/** @param {Topic[]} topics @returns {Promise<Partition[]>} */
async function withBounds(topics) {
  const all = flatten(topics);
  await Promise.all([addOffsets(all, 'start', earliest), addOffsets(all, 'end', latest)]);
  return all.sort((a, b) => a.index - b.index);
}

/** @param {string} topic */
const partitionsOf = async topic => withBounds((await metadata([topic])).topics.map(check));

/**
 * Sizes include the archive. They need a right on the cluster. Without it they stay unknown.
 * @param {Partition[]} partitions
 */
async function addSizes(partitions) {
  await forAll(
    Map.groupBy(partitions.filter(p => !silentBrokers.has(p.leader)), p => p.leader),
    async ([leader, led]) => {
      const request = { topics: nest(led, p => p.index) };
      const answer = await kafka('DescribeLogDirs', request, leader).catch(() => {});
      /** @type {Decoded[]} */
      const directories = answer?.directories ?? [];
      const logs = flatten(directories.flatMap(d => d.topics));
      const sizes = new Map(logs.filter(p => !p.future).map(p => [idOf(p), p.withArchive ?? p.size]));
      for (const p of led) p.size = sizes.get(idOf(p));
    },
  );
}
