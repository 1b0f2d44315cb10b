// Topics, their partitions, and settings.

/** In single quotes, a name is the topic even if a stream has it too. @param {string} topic */
const queryLinks = topic => [
  button('Select…', () => go(address('query', { sql: `SELECT * FROM '${topic}' LIMIT 100;` }))),
  button('Declare…', () => go(address('query', { sql: `DESCRIBE '${topic}';` }))),
];

/** By their default names: the registry's topic, and those of SQL's and the connectors' catalogs. @param {ListedTopic} topic */
const isOfGateway = ({ name, under, writers }) => !under && !writers && /^_(schemas$|apus-(sql|connect)[-_])/.test(name);

/** @param {string} topic @param {string} current @param {...Content} tools */
const topicHeading = (topic, current, ...tools) => [
  heading(topic, hasGateway && queryLinks(topic), tools),
  tabs(['messages', 'partitions', 'groups', 'settings'], current, { topic }),
];

/** @param {Partition[]} partitions */
function trouble(partitions) {
  if (partitions.some(p => p.leader < 0)) return badge('no leader', 'bad');
  return (
    partitions.some(p => p.isr.length < p.replicas.length) &&
    badge('under-replicated', 'warn')
  );
}

/** The sum of a topic's end offsets. @param {string} topic */
const written = topic => samplesOf(`written ${topic}`);

/** @param {Query} query */
const queryBadge = ({ id }) => el('a.badge.accent', { href: address('persistent', { name: id }) }, id);

/**
 * Sorts topics. Those that a persistent query owns come after the topic that it writes to.
 * @param {Topic[]} topics
 * @returns {ListedTopic[]}
 */
function arranged(topics) {
  const names = new Set(topics.map(t => t.name));
  const queries = knownQueries.filter(q => names.has(q.sinkKafkaTopics[0]));
  const sinks = new Map(
    queries.flatMap(q => (q.internalTopics ?? []).map(name => [name, q.sinkKafkaTopics[0]])),
  );
  const writers = Map.groupBy(queries, q => q.sinkKafkaTopics[0]);
  topics.sort((a, b) => a.internal - b.internal || compare(a.name, b.name));
  // A topic that a query writes to stays in view, even if another query owns it.
  const groups = Map.groupBy(topics, t => (writers.has(t.name) ? undefined : sinks.get(t.name)));
  return (groups.get(undefined) ?? []).flatMap(t => {
    const own = (groups.get(t.name) ?? []).map(folded => ({ ...folded, under: t.name }));
    return [{ ...t, writers: writers.get(t.name), folded: own.length }, ...own];
  });
}

/** @param {HTMLElement} view */
function topicsView(view) {
  /** @type {Topic[]} */
  let all;
  /** The topics whose folded topics are shown. @type {Set<string>} */
  const unfolded = new Set();
  /** @param {ListedTopic} topic */
  function foldButton({ name, folded }) {
    function onclick() {
      if (!unfolded.delete(name)) unfolded.add(name);
      list.update().catch(report);
    }
    const ariaExpanded = String(unfolded.has(name));
    return el('button.plain', { name, onclick, ariaExpanded }, counted(folded, 'own topic'));
  }
  /** @type {Map<string, { messages: bigint, size: bigint }>} */
  const totals = new Map();
  /** @param {Topic[]} topics */
  async function complete(topics) {
    const partitions = await withBounds(topics);
    await addSizes(partitions);
    for (const [name, own] of Map.groupBy(partitions, p => p.topic)) {
      const messages = sum(own.map(p => messagesFrom(p, p.start)));
      totals.set(name, { messages, size: sum(own.map(p => p.size)) });
      written(name).add(sum(own.map(p => messagesFrom(p, 0n))));
    }
  }
  const list = listing(
    'topic',
    {
      Topic: (/** @type {ListedTopic} */ t) => [
        t.under ? el('span.folded', topicLink(t.name)) : topicLink(t.name),
        ' ',
        t.writers?.map(q => [queryBadge(q), ' ']),
        t.folded > 0 && [foldButton(t), ' '],
        t.internal > 0 && badge('internal', 'note'),
        trouble(t.partitions),
      ],
      'Partitions.number.wide': t => count(t.partitions.length),
      'Replicas.number.wide': t => t.partitions[0]?.replicas.length,
      'Messages.number': t => count(totals.get(t.name)?.messages),
      'Written.number.wide': t => rate(written(t.name)),
      'Size.number': t => size(totals.get(t.name)?.size),
    },
    { complete, isFolded: t => (isOfGateway(t) ? !showsGateway.checked : !!t.under && !unfolded.has(t.under)) },
  );
  const showsGateway = el('input', { type: 'checkbox', onchange: () => list.update().catch(report) });
  const choice = el('label', { hidden: true }, showsGateway, ' Show the gateway’s topics');
  fill(view, heading('Topics', action('New topic', createTopic)), list.parts, choice);
  repeat(view, async () => {
    all = (await metadata()).topics;
    choice.hidden = !all.some(isOfGateway);
    await list.update(arranged(all));
  });
  if (hasGateway) watchQueries(view, () => all && list.update(arranged(all)));
}

/** @param {HTMLElement} view @param {Fields} fields */
function partitionsView(view, { topic }) {
  const content = el('div', loading());
  fill(
    view,
    topicHeading(
      topic,
      'partitions',
      action('Add partitions', () => addPartitions(topic)),
      action('Delete topic', () => deleteTopic(topic)),
    ),
    content,
  );
  repeat(view, async () => {
    const partitions = await partitionsOf(topic);
    await addSizes(partitions);
    redraw(
      content,
      facts({
        Messages: count(sum(partitions.map(p => messagesFrom(p, p.start)))),
        Size: size(sum(partitions.map(p => p.size))),
        Written: rate(written(topic).add(sum(partitions.map(p => messagesFrom(p, 0n))))),
      }),
      table(partitions, {
        Partition: p => [p.index, ' ', trouble([p])],
        Leader: p => (p.leader < 0 ? '–' : p.leader),
        'Replicas.wide': p => p.replicas.join(', '),
        'In sync.wide': p => p.isr.join(', '),
        'First.number': p => messageLink(p, p.start),
        'End.number': p => p.end ?? '–',
        'Size.number': p => size(p.size),
      }),
    );
  });
}

/** By Kafka's ConfigSource. A default has no entry. @type {Record<number, string>} */
const sources = { 1: 'topic', 2: 'broker', 3: 'all brokers', 4: 'set at start' };

/** @param {HTMLElement} view @param {Fields} fields */
async function settingsView(view, { topic, broker }) {
  if (!topic) broker ??= String(Math.min(...(await metadata([])).brokers.map(b => b.id)));
  const owner = topic ? { type: 2, name: topic } : { type: 4, name: broker };
  const list = listing(
    'setting',
    {
      Setting: (/** @type {Decoded} */ s) => [
        el('b', s.name),
        ' ',
        sources[s.source] && badge(sources[s.source], 'accent'),
        el('div.note', s.meaning),
      ],
      'Value.code.third': s =>
        s.sensitive ? el('i.note', 'hidden') : (s.value ?? el('i.note', 'none')),
      '.tight': s => !s.readOnly && action('Edit', () => changeSetting(owner, s, broker)),
    },
    { step: 500 },
  );
  fill(
    view,
    topic ? topicHeading(topic, 'settings') : heading(`Settings of broker ${broker}`),
    list.parts,
  );
  repeat(view, async () => {
    const { results } = await kafka(
      'DescribeConfigs',
      { owners: [owner], meanings: 1 },
      broker,
    );
    /** @type {Decoded[]} */
    const settings = results[0].settings;
    await list.update(settings.sort((a, b) => a.source - b.source || compare(a.name, b.name)));
  });
}
