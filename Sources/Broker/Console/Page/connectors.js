// The connectors, as the SQL gateway lists them.

/** @param {Connector} connector */
function connectorState({ state, errors }) {
  const word = state.split(' ')[0];
  if (word === 'FAILED' || word === 'WARNING') return badge(errors.length ? 'failed' : 'not running', 'bad');
  if (word !== 'RUNNING') return badge(word.toLowerCase(), 'warn');
  return badge('running', errors.length ? 'warn' : 'good');
}

/** @param {string} text */
const warningLine = text => el('div.warn', `${text}`);

/** @type {Record<string, (connector: Connector) => Content>} */
const connectorColumns = {
  Connector: c => [
    link(c.name, 'query', { sql: `DESCRIBE CONNECTOR ${sqlName(c.name)};` }),
    ' ',
    badge(c.type, 'note'),
    el('div.note', c.className, c.workers.length > 0 && ` on ${c.workers.join(', ')}`),
    // A trace of Kafka Connect goes on with the stack.
    c.errors.map(text => el('div.bad', text.split('\n')[0])),
    c.warnings.map(warningLine),
  ],
  State: connectorState,
  'Records.number': c => count(c.records),
  'Set aside.number.wide': c => count(c.setAside),
  'Retained.number.wide': c => size(c.retainedBytes ?? -1),
};

/** The status is another server's JSON, so each part is made text. @param {Decoded} result */
const connectorDescription = ({ connectorClass, status, topics }) => [
  facts({
    Connector: `${status.name}`,
    Class: connectorClass,
    Topics: topics.map((/** @type {string} */ t) => [topicLink(t), ' ']),
  }),
  [status.connector, ...status.tasks].filter(Boolean).map(p => [
    el('p', `${p.id == null ? 'The connector' : `Task ${p.id}`} is ${p.state} on ${p.worker_id}.`),
    p.trace && el('pre', `${p.trace}`),
    p.warnings?.map(warningLine),
  ]),
];

/** @param {HTMLElement} view */
function connectorsView(view) {
  const list = listing('connector', connectorColumns);
  fill(view, heading('Connectors'), list.parts);
  repeat(view, async () => list.update((await askCatalog('SHOW CONNECTORS;'))[0].connectors));
}
