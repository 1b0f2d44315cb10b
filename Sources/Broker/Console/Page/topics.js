// Topics, their partitions, and settings.

/** @param {string} topic @param {string} current @param {...Content} tools */
const topicHeading = (topic, current, ...tools) => [
  heading(topic, tools),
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

/** @param {HTMLElement} view */
function topicsView(view) {
  /** @type {Map<string, { messages: bigint, size: bigint }>} */
  const totals = new Map();
  /** @param {Topic[]} topics */
  async function complete(topics) {
    const partitions = await withBounds(topics);
    await addSizes(partitions);
    for (const [name, own] of Map.groupBy(partitions, p => p.topic)) {
      const messages = sum(own.map(p => distance(p.start, p.end)));
      totals.set(name, { messages, size: sum(own.map(p => p.size)) });
      written(name).add(sum(own.map(p => p.end)));
    }
  }
  const list = listing(
    'topic',
    {
      Topic: t => [
        link(t.name, 'messages', { topic: t.name }),
        ' ',
        t.internal > 0 && badge('internal', 'note'),
        trouble(t.partitions),
      ],
      'Partitions.number.wide': t => count(t.partitions.length),
      'Replicas.number.wide': t => t.partitions[0]?.replicas.length,
      'Messages.number': t => count(totals.get(t.name)?.messages),
      'Written.number.wide': t => rate(written(t.name)),
      'Size.number': t => size(totals.get(t.name)?.size),
    },
    { complete },
  );
  fill(view, heading('Topics', action('New topic', createTopic)), list.parts);
  repeat(view, async () => {
    const { topics } = await metadata();
    await list.update(
      topics.sort((a, b) => a.internal - b.internal || compare(a.name, b.name)),
    );
  });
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
        Messages: count(sum(partitions.map(p => distance(p.start, p.end)))),
        Size: size(sum(partitions.map(p => p.size))),
        Written: rate(written(topic).add(sum(partitions.map(p => p.end)))),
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
