// The connectors, as the SQL gateway lists them, and the dialogs that change them.

/** @param {Connector} connector */
function connectorState({ state, errors }) {
  const word = state.split(' ')[0];
  if (word === 'FAILED' || word === 'WARNING') return badge(errors.length ? 'failed' : 'not running', 'bad');
  if (word !== 'RUNNING') return badge(word.toLowerCase(), 'warn');
  return badge('running', errors.length ? 'warn' : 'good');
}

/** @param {string} text */
const warningLine = text => el('div.warn', `${text}`);

/** @param {Fields} request @returns {Promise<Fields>} */
const changeConnector = async request => (await askGateway('connectors', request)).json();

/**
 * @param {string} title
 * @param {string} verb
 * @param {Fields} request The values of the dialog's fields are added to it.
 * @param {...Content} content
 */
function offerConnectorChange(title, verb, request, ...content) {
  /** @param {Fields} values */
  async function submit(values) {
    await changeConnector({ ...request, ...values });
    go(address('connectors'));
  }
  const buttons = el('div.bar', el('button.primary', verb), button('Cancel', closeDialog));
  dialog(title, form(submit, content, buttons));
}

/** @param {object} more */
const configField = more =>
  field('Configuration, as JSON', 'config', { rows: 14, required: true, ...more }, 'textarea');

function createConnector() {
  offerConnectorChange(
    'New connector',
    'Create',
    { action: 'create' },
    field('Name', 'name', { required: true }),
    configField({ placeholder: '{\n  "connector.class": "…"\n}' }),
  );
}

/** @param {string} name */
async function editConnector(name) {
  const view = find('main');
  const shown = JSON.stringify(await changeConnector({ action: 'show', name }), null, 2);
  if (!view.isConnected || find('dialog[open]')) return;
  offerConnectorChange(
    `Edit ${name}`,
    'Save',
    { action: 'edit', name, shown },
    configField({ value: shown }),
    note('Leave ****** to keep a secret. A change restarts the connector.'),
  );
}

/** What each command does. @type {Fields} */
const connectorCommands = {
  Pause: 'It keeps its offsets, and a database keeps its log for a change capture.',
  Resume: 'It goes on from its offsets. A first copy that was under way begins again.',
  Restart: 'It goes on from its offsets. A first copy that is under way begins again.',
};

/** @param {Connector} connector */
function connectorActions({ name, state }) {
  const verbs = /^(PAUSED|STOPPED)/.test(state) ? ['Resume'] : ['Pause', 'Restart'];
  /** @param {string} verb */
  function open(verb) {
    if (verb === 'Edit') return editConnector(name).catch(report);
    const request = { action: verb.toLowerCase(), name };
    offerConnectorChange(`${verb} ${name}`, verb, request, note(connectorCommands[verb]));
  }
  return ['Edit', ...verbs].map(verb => rowAction(verb, name, () => open(verb)));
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
  const list = listing('connector', {
    ...connectorColumns,
    ...(isWritable && { Actions: connectorActions }),
  });
  const title = heading('Connectors', action('New connector', createConnector));
  fill(view, title, list.parts);
  repeat(view, async () => {
    const results = await askCatalog('SHOW CONNECTORS;').catch(error => {
      if (!error.message.includes("connectors need Kafka Connect's routes")) throw error;
    });
    if (!results) {
      const advice = `This gateway has no connectors. To run them in it, set its connect.listeners
        to an http address. To use a Kafka Connect worker, set its sql.connect.url.`;
      return redraw(view, heading('Connectors'), el('p.empty', advice));
    }
    if (!title.isConnected) fill(view, title, list.parts);
    await list.update(results[0].connectors);
  });
}
