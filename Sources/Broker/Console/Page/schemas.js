// The subjects of the schema registry, their versions, and the schemas of a topic.

/** @param {string} type */
const schemaType = type => ({ AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' })[type] ?? type;

/**
 * Returns null if there is no such subject.
 * @param {string} subject
 * @param {string | number} [version] the latest if it is left out
 * @returns {Promise<Schema | null>}
 */
const schemaOf = (subject, version) => call('schema', { subject, version });

/** @param {string} topic @returns {Promise<TopicSchemas>} */
async function topicSchemas(topic) {
  if (!hasRegistry) return {};
  const [key, value] = await Promise.all(sides.map(side => schemaOf(`${topic}-${side}`)));
  return { key, value };
}

/** @param {TopicSchemas} schemas */
const schemaLinks = schemas =>
  Object.values(schemas)
    .filter(Boolean)
    .map(({ subject }, index) => [
      index ? ', ' : 'Schema: ',
      link(subject, 'schema', { name: subject }),
    ]);

/**
 * Marks a key or a value that a consumer with the topic's schema may fail on.
 * @param {Message} message
 * @param {Side} side
 * @param {TopicSchemas} schemas
 */
function schemaBadge(message, side, schemas) {
  if (!schemas[side] || !message[side]) return null;
  if (message.plain.includes(side)) return [badge('no schema', 'warn'), ' '];
  return message[side].decoded?.reason && [badge('not decoded', 'warn'), ' '];
}

/** Everything that can set a version apart from another. @param {Schema} found */
function schemaText({ schema, references, metadata, ruleSet }) {
  const more = Object.entries({ references, metadata, ruleSet })
    .filter(([, value]) => value)
    .map(([name, value]) => `${name}: ${JSON.stringify(value, null, 2)}`);
  return [indented(schema).trimEnd(), ...more].join('\n\n');
}

function requireRegistry() {
  if (!hasRegistry) throw Error('To see schemas, set console.schema.registry.url.');
}

/** @param {HTMLElement} view */
function schemasView(view) {
  requireRegistry();
  const list = listing('subject', {
    Subject: (/** @type {Subject} */ s) => link(s.name, 'schema', { name: s.name }),
    Type: s => schemaType(s.type),
    'Compatibility.wide': s => s.level,
    'Latest version.number': s => s.version,
    'Id.number.wide': s => s.id,
  });
  fill(view, heading('Schemas'), list.parts);
  repeat(view, async () => list.update((await call('subjects')).subjects), 10000);
}

/** @param {HTMLElement} view @param {Fields} fields */
async function schemaView(view, { name, version, against }) {
  requireRegistry();
  fill(view, heading(name), loading());
  const shown = await schemaOf(name, version);
  if (!shown) throw Error(`There is no subject ${name}.`);
  const earlier = against ?? shown.versions.findLast(v => v.version < shown.version)?.version;
  const other = earlier && (await schemaOf(name, earlier));
  /** @param {number} number */
  function comparison(number) {
    if (number === shown.version) return badge('shown', 'accent');
    if (number === other?.version) return badge('compared', 'note');
    const fields = { name, version: shown.version, against: number };
    return link(`Compare with ${number}`, 'schema', fields);
  }
  const references = shown.references?.map((r, index) => {
    // A reference without a context lies in that of its schema. Version -1 is the latest.
    const context = r.subject.startsWith(':.') ? '' : (/^:\.[^:]*:/.exec(shown.subject)?.[0] ?? '');
    const fields = { name: context + r.subject, ...(r.version > 0 && { version: r.version }) };
    return [index > 0 && ', ', link(r.name, 'schema', fields)];
  });
  fill(
    view,
    heading(name),
    facts({
      Version: shown.version,
      Id: shown.id,
      Type: schemaType(shown.type),
      Compatibility: shown.level ?? '–',
      ...(references?.length && { References: references }),
    }),
    el(
      'div.versions',
      table(shown.versions.toReversed(), {
        Versions: v => link(`Version ${v.version}`, 'schema', { name, version: v.version }),
        'Id.number': v => v.id,
        '.number': v => comparison(v.version),
      }),
    ),
    other && [
      el('h2', `Changes from version ${other.version} to ${shown.version}`),
      differences(schemaText(other), schemaText(shown)),
    ],
    el('h2', 'Schema'),
    el('pre', schemaText(shown)),
  );
}
