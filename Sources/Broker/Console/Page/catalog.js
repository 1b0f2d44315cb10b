// Persistent queries, streams and tables, and what other statements say of them.

/** The latest list. The topics fold by it before the gateway has answered again. @type {Query[]} */
let knownQueries = [];

async function listQueries() {
  knownQueries = (await askCatalog('SHOW QUERIES;'))[0].queries;
  for (const q of knownQueries) lagOf(q).add(q.lag == null ? undefined : BigInt(q.lag));
  return knownQueries;
}

/**
 * Keeps `knownQueries` up to date for a view that works without them, and so reports no failure.
 * @param {HTMLElement} view
 * @param {() => unknown} changed
 */
async function watchQueries(view, changed) {
  while (view.isConnected) {
    if (!document.hidden) await listQueries().then(changed).catch(() => {});
    await pause(10000);
  }
}

/** @returns {Promise<Source[]>} */
async function listSources() {
  const [{ streams }, { tables }] = await askCatalog('SHOW STREAMS; SHOW TABLES;');
  return [...streams, ...tables];
}

/** @param {Query} query */
const lagOf = query => samplesOf(`query ${query.id}`);
/** @param {string} topic */
const topicLink = topic => link(topic, 'messages', { topic });

/** @param {Query} query */
function stateBadge({ phase, state }) {
  const name = phase ?? state.toLowerCase();
  return badge(name, name === 'running' ? 'good' : state === 'RUNNING' ? 'warn' : 'bad');
}

/** @param {Query[]} queries */
const queryTable = queries =>
  table(
    queries,
    {
      Query: q => [link(q.id, 'persistent', { name: q.id }), q.error && el('div.note', q.error)],
      State: stateBadge,
      'Writes to.wide': q => q.sinkKafkaTopics.map(topicLink),
      'Lag.number': q => count(q.lag),
      'Trend.number.wide': q => trend(lagOf(q)),
    },
    'No persistent queries. CREATE STREAM or CREATE TABLE with AS SELECT starts one.',
  );

/** @param {Source[]} sources */
const sourceTable = sources =>
  table(
    sources,
    {
      Name: s => link(s.name, 'query', { sql: `SELECT * FROM ${sqlName(s.name)} LIMIT 100;` }),
      Kind: s => `${s.isWindowed ? 'windowed ' : ''}${s.type.toLowerCase()}`,
      Topic: s => topicLink(s.topic),
      'Key.wide': s => s.keyFormat,
      'Value.wide': s => s.valueFormat,
    },
    'No streams or tables. SELECT also reads plain topics, and DESCRIBE with a topic’s name drafts its declaration.',
  );

/** @param {Decoded} schema @returns {string} */
function typeText({ type, memberSchema, fields, parameters }) {
  if (parameters?.precision) return `${type}(${parameters.precision}, ${parameters.scale})`;
  if (memberSchema) return `${type}<${type === 'MAP' ? 'STRING, ' : ''}${typeText(memberSchema)}>`;
  const members = fields?.map((/** @type {Decoded} */ f) => `${f.name} ${typeText(f.schema)}`);
  return members ? `${type}<${members.join(', ')}>` : type;
}

/** @param {Decoded[]} fields */
const fieldTable = fields =>
  table(fields, {
    'Column.code': f => [f.name, ' ', f.type && badge(f.type.toLowerCase(), 'accent')],
    'Type.code': f => typeText(f.schema),
  });

/** Shows an entry of a list as a result of this type. @type {(type: string) => (entry: Decoded) => Content} */
const describedAs = type => entry => resultViews.get(type)({ [type]: entry });

/** By the `@type` of a statement's result. @type {Map<string, (result: Decoded) => Content>} */
const resultViews = new Map(
  Object.entries({
    currentStatus: (/** @type {Decoded} */ r) => el('p.notice.good', r.commandStatus.message),
    warning_entity: r => el('p.notice.warn', r.message),
    connector_info: r => el('p.notice.good', `Created connector ${r.info.name}`),
    drop_connector: r => el('p.notice.good', `Dropped connector ${r.connectorName}`),
    connector_list: r => table(r.connectors, connectorColumns, 'No connectors.'),
    connector_description: connectorDescription,
    streams: r => sourceTable(r.streams),
    tables: r => sourceTable(r.tables),
    queries: r => queryTable(r.queries),
    source_descriptions: r => r.sourceDescriptions.map(describedAs('sourceDescription')),
    query_descriptions: r => r.queryDescriptions.map(describedAs('queryDescription')),
    kafka_topics: r =>
      table(r.topics, {
        Topic: (/** @type {Decoded} */ t) => topicLink(t.name),
        'Partitions.number': t => t.replicaInfo.length,
      }),
    properties: r =>
      table(r.properties, { Setting: (/** @type {Decoded} */ p) => p.name, 'Value.code': p => p.value }),
    sourceDescription: ({ sourceDescription: s }) => [
      facts({
        [s.type === 'TABLE' ? 'Table' : 'Stream']: s.name,
        Topic: topicLink(s.topic),
        Key: s.keyFormat,
        Value: s.valueFormat,
        ...(s.windowType && { Window: s.windowType }),
      }),
      fieldTable(s.fields),
      s.statement && el('pre', s.statement),
      note(s.errorStats || null),
    ],
    topic_description: r => [
      facts({ Topic: topicLink(r.topic) }),
      table(r.fields, { 'Column.code': (/** @type {Decoded} */ f) => f.name, 'Type.code': f => f.type }, 'No members.'),
      el('pre', r.declaration),
      el('div.bar', link('Edit this declaration', 'query', { sql: r.declaration })),
    ],
    queryDescription: ({ queryDescription: q }) => [
      facts({
        Query: link(q.id, 'persistent', { name: q.id }),
        State: stateBadge(q),
        Reads: q.sources.join(', '),
        Writes: q.sinks.join(', '),
      }),
      q.queryErrors.map((/** @type {Decoded} */ e) => el('p.notice.bad', e.errorMessage)),
      fieldTable(q.fields),
      el('pre', q.statementText),
    ],
  }),
);

/** @param {Decoded} result */
const statementResult = result =>
  resultViews.get(result['@type'])?.(result) ?? el('pre', JSON.stringify(result, null, 2));

/** @param {HTMLElement} view @param {Fields} fields */
function persistentView(view, { name }) {
  const content = el('div', loading());
  const terminate = () => go(address('query', { sql: `TERMINATE ${sqlName(name)};` }));
  fill(view, heading(name, action('Terminate…', terminate)), content);
  repeat(view, async () => {
    const query = (await listQueries()).find(q => q.id === name);
    if (!query) throw Error(`There is no persistent query ${name}, or you may not describe its topics.`);
    redraw(
      content,
      query.error && el('p.notice.bad', query.error),
      facts({
        State: stateBadge(query),
        Lag: count(query.lag),
        Trend: trend(lagOf(query)),
        'Writes to': query.sinkKafkaTopics.map(topicLink),
      }),
      el('h2', 'Statement'),
      el('pre', query.queryString),
      el('h2', 'Its own topics'),
      table(query.internalTopics ?? [], { Topic: topicLink }, 'None that you may describe.'),
    );
  });
}
