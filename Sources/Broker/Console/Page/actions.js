// The dialogs that change something.

const isWritable = page.writable === 'true';
/** @param {string} label @param {() => void} open */
const action = (label, open) => isWritable && button(label, open);
/**
 * The button of a table's row. Its name keeps the focus on it when the table is redrawn.
 * @param {string} label
 * @param {string} row
 * @param {() => void} open
 */
const rowAction = (label, row, open) => [
  Object.assign(button(label, open), { name: `${label} ${row}` }),
  ' ',
];
/**
 * A word for a shell. Characters that are invisible, or that copying would change, become bytes.
 * @param {string} word
 */
function quoted(word) {
  if (/^(?!=)[\w.,:=/@+-]+$/.test(word)) return word;
  if (!/(?! )[\p{Cc}\p{Cf}\p{Z}]/u.test(word))
    return `'${word.replace(/['\\]/g, "'\\$&'")}'`;
  /** @param {number} b */
  const byte = b => '\\x' + b.toString(16).padStart(2, '0');
  /** @param {string} c */
  const escape = c => Array.from(new TextEncoder().encode(c), byte).join('');
  return `$'${word.replace(/[^\w .,:=/@+-]/gu, escape)}'`;
}
/**
 * `apus` would read a name that starts with a dash as an option.
 * @param {string} kind
 * @param {string} name
 */
const named = (kind, name) => (name.startsWith('-') ? `--${kind}=${name}` : name);
/** @param {...(string | string[])} words */
const apus = (...words) => ['apus', ...words.flat()].map(quoted).join(' ');
/** @param {string} name @param {string} value */
const option = (name, value) => (value ? [name, value] : []);
/**
 * An option whose value may be empty, or start with a dash.
 * @param {string} name
 * @param {string} value
 */
const valued = (name, value) => (value.startsWith('-') ? [`${name}=${value}`] : [name, value]);
const positive = { inputMode: 'numeric', pattern: '[1-9][0-9]*' };

/**
 * `command` gives the command line that does the same as `perform`.
 * `perform` returns the address to show next, or null to keep the dialog open.
 * @param {string} title
 * @param {Content} verb
 * @param {Content} fields
 * @param {(values: Fields) => string} command
 * @param {(values: Fields) => Promise<string | null>} perform
 */
function offer(title, verb, fields, command, perform) {
  const line = el('pre');
  let bootstrap = '';
  const content = form(
    async values => {
      const next = await perform(values);
      if (next !== null) go(next);
    },
    fields,
    el('div', el('span.note', 'The same in a shell'), line),
    el(
      'div.bar',
      el(verb === 'Delete' ? 'button.danger' : 'button.primary', verb),
      button('Cancel', closeDialog),
    ),
  );
  function showCommand() {
    // An element for each word, so that no line breaks at a hyphen.
    const text = command(valuesOf(content)) + bootstrap;
    // A shell would cut the name at the NUL, and so name something else.
    if (text.includes('\\x00')) return fill(line, '# A shell cannot pass a NUL character.');
    const words = text.split(/(?<= )/);
    fill(
      line,
      words.map(word => el('span', word)),
    );
  }
  content.addEventListener('input', showCommand);
  showCommand();
  dialog(title, content);
  metadata([])
    .then(({ brokers: [{ host, port }] }) => {
      bootstrap = ' -b ' + quoted(`${host.includes(':') ? `[${host}]` : host}:${port}`);
      showCommand();
    })
    .catch(report);
  return content;
}

function createTopic() {
  const optional = { ...positive, placeholder: "the cluster's default" };
  offer(
    'New topic',
    'Create',
    [
      field('Name', 'name', { required: true }),
      field('Partitions', 'count', optional),
      field('Replicas', 'replicas', optional),
    ],
    v =>
      apus(
        'topic',
        'create',
        named('topic', v.name),
        option('--partitions', v.count),
        option('--replication-factor', v.replicas),
      ),
    async v => {
      const topic = { name: v.name, count: v.count || -1, replicas: v.replicas || -1 };
      await kafka('CreateTopics', { topics: [{ ...topic, places: [], settings: [] }] });
      return address('messages', { topic: v.name });
    },
  );
}

/** @param {string} name */
function addPartitions(name) {
  offer(
    `Add partitions to ${name}`,
    'Add',
    [
      field('Partitions in all', 'count', { ...positive, required: true }),
      note('Keys may then map to different partitions. This cannot be undone.'),
    ],
    v => apus('topic', 'alter', named('topic', name), '--partitions', v.count),
    async v => {
      await kafka('CreatePartitions', { topics: [{ name, count: v.count }] });
      return location.hash;
    },
  );
}

/**
 * @param {string} name
 * @param {string} command
 * @param {(request: object) => Promise<unknown>} remove
 * @param {string} next
 * @param {{ title?: string, details?: Content }} more
 */
function offerDeletion(name, command, remove, next, { title = `Delete ${name}`, details } = {}) {
  offer(
    title,
    'Delete',
    [details, field('This cannot be undone. Type the name to confirm.', 'name')],
    () => command,
    async v => {
      if (visible(v.name) !== visible(name)) throw Error(`Type ${name} to delete it.`);
      await remove({ names: [name] });
      return address(next);
    },
  );
}
/** @param {string} name */
const deleteTopic = name =>
  offerDeletion(
    name,
    apus('topic', 'delete', named('topic', name), '--execute'),
    request => kafka('DeleteTopics', request),
    'topics',
  );
/** @param {Group} group */
const deleteGroup = ({ name, coordinator }) =>
  offerDeletion(
    name,
    apus('group', 'delete', named('group', name), '--execute'),
    request => kafka('DeleteGroups', request, coordinator),
    'groups',
  );

/**
 * @param {{ type: number, name: string }} owner
 * @param {Decoded} setting
 * @param {string} [broker]
 */
function changeSetting(owner, { name, value, meaning }, broker) {
  const whose = [broker == null ? '--topic' : '--broker', owner.name];
  offer(
    name,
    'Save',
    [note(meaning), field('Value (empty: back to the default)', 'value', { value })],
    v =>
      v.value
        ? apus('config', 'set', whose, `${name}=${v.value}`)
        : apus('config', 'unset', whose, name),
    async v => {
      const settings = [{ name, unset: !v.value, value: v.value || null }];
      await kafka('IncrementalAlterConfigs', { owners: [{ ...owner, settings }] }, broker);
      return location.hash;
    },
  )
    .querySelector('input')
    .select();
}
