// The dialog that produces a message.

/** Reads one header a line, as NAME=VALUE. @param {string} typed */
const parseHeaders = typed =>
  typed.split(/\r?\n/).filter(Boolean).map(line => /^([^=]+)=(.*)$/s.exec(line)?.slice(1));

/** @param {string} topic @param {Fields} values */
function produceCommand(topic, { key, value, headers, partition, keyVersion, valueVersion }) {
  let separator = ':';
  for (let n = 0; (key + separator).indexOf(separator) < key.length; n++) separator = `<${n}>`;
  return (
    `printf '%s\\n' ${quoted(key ? key + separator + value : value)} | ` +
    apus(
      'produce',
      named('topic', topic),
      option('--key-separator', key && separator),
      key && keyVersion ? `--key-schema=${topic}-key` : [],
      valueVersion ? [`--schema=${topic}-value`, '--schema-version', valueVersion] : [],
      parseHeaders(headers).flatMap(pair => (pair ? [`--header=${pair.join('=')}`] : [])),
      option('--partition', partition),
    )
  );
}

/** The choice between a schema and plain text. @param {Side} side @param {Schema} schema */
const formatField = (side, { subject, version, type, schema }) => [
  el(
    'label',
    `Write the ${side} as`,
    el(
      'select',
      { name: `${side}Version` },
      el('option', { value: version }, `${schemaType(type)}: ${subject}, version ${version}`),
      el('option', { value: '' }, 'Plain text, without a schema'),
    ),
  ),
  el('details', el('summary', `Schema of the ${side}`), el('pre', indented(schema))),
];

/** Plain text may stop a topic's consumers, so it takes a decision. @param {Error} error */
const unknownSchemaField = error => [
  el('p.warn', `It is not known whether this topic has a schema. ${error.message}`),
  el('label', el('input', { type: 'checkbox', required: true }), ' Write plain text'),
];

/** @param {string} topic */
async function produce(topic) {
  const view = find('main');
  /** @type {Content} */
  let warning;
  const schemas = await topicSchemas(topic).catch(error => {
    warning = unknownSchemaField(error);
    return /** @type {TopicSchemas} */ ({});
  });
  if (!view.isConnected || find('dialog[open]')) return;
  /** @param {Side} side @param {Fields} values */
  async function contents(side, values) {
    const [json, version] = [values[side], values[`${side}Version`]];
    if (!version) return json;
    return { base64: (await call('encode', { subject: `${topic}-${side}`, version, json })).data };
  }
  offer(
    `Produce to ${topic}`,
    'Produce',
    [
      field('Key', 'key', { placeholder: schemas.key ? 'JSON, or none' : 'none' }),
      field('Value', 'value', { placeholder: schemas.value ? 'JSON' : '' }),
      warning,
      sides.map(side => schemas[side] && formatField(side, schemas[side])),
      field('Headers', 'headers', { placeholder: 'name=value, one a line', rows: 2 }, 'textarea'),
      field('Partition', 'partition', { ...positive, pattern: '[0-9]+', placeholder: 'by key' }),
    ],
    v => produceCommand(topic, v),
    async v => {
      const headers = parseHeaders(v.headers);
      if (headers.includes(undefined)) throw Error('Write each header as name=value.');
      const key = v.key ? await contents('key', v) : null;
      const [value, partition] = [await contents('value', v), v.partition || null];
      const place = await call('produce', { topic, partition, key, value, headers });
      return address('message', { topic, ...place });
    },
  );
}
