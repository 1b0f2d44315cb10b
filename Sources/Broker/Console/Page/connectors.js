// The connectors, as the SQL gateway lists them.

/** @param {Connector} connector */
function connectorState({ state, errors }) {
  const word = state.split(' ')[0];
  if (word === 'FAILED' || word === 'WARNING') return badge(errors.length ? 'failed' : 'not running', 'bad');
  if (word !== 'RUNNING') return badge(word.toLowerCase(), 'warn');
  return badge('running', errors.length ? 'warn' : 'good');
}

/** @type {Record<string, (connector: Connector) => Content>} */
const connectorColumns = {
  Connector: c => [
    link(c.name, 'query', { sql: `DESCRIBE CONNECTOR ${sqlName(c.name)};` }),
    ' ',
    badge(c.type, 'note'),
    el('div.note', c.className, c.workers.length > 0 && ` on ${c.workers.join(', ')}`),
    // A trace of Kafka Connect goes on with the stack.
    c.errors.map(text => el('div.bad', text.split('\n')[0])),
    c.warnings.map(text => el('div.warn', text)),
  ],
  State: connectorState,
  'Records.number': c => count(c.records),
  'Set aside.number.wide': c => count(c.setAside),
  'Retained.number.wide': c => size(c.retainedBytes ?? -1),
};

/** @param {HTMLElement} view */
function connectorsView(view) {
  const list = listing('connector', connectorColumns);
  fill(view, heading('Connectors'), list.parts);
  repeat(view, async () => list.update((await askCatalog('SHOW CONNECTORS;'))[0].connectors));
}
