// The client quotas, and the dialogs that set and remove one.

/** The unit of each quota. @type {Fields} */
const quotaUnits = {
  producer_byte_rate: 'bytes a second',
  consumer_byte_rate: 'bytes a second',
  request_percentage: 'percent of a processor',
  controller_mutation_rate: 'partitions a second',
  connection_creation_rate: 'connections a second',
};
/** What each type of entity is called. @type {Fields} */
const entityLabels = { user: 'User', 'client-id': 'Client id', ip: 'Address' };
const decimal = { inputMode: 'decimal', pattern: '[0-9]+([.][0-9]+)?' };

/** Such as "user alice, the default client id". @param {QuotaEntity} entity */
const entityName = entity =>
  entity
    .toSorted((a, b) => compare(b.type, a.type))
    .map(({ type, name }) => {
      const label = (entityLabels[type] ?? type).toLowerCase();
      return name == null ? `the default ${label}` : `${label} ${name}`;
    })
    .join(', ');

/**
 * @param {string} title
 * @param {Content} fields
 * @param {(values: Fields) => { entity: QuotaEntity, key: string }} which
 */
function offerQuota(title, fields, which) {
  return offer(
    title,
    'Save',
    fields,
    v => {
      const { entity, key } = which(v);
      const who = entity.flatMap(e => (e.name == null ? `--default-${e.type}` : valued(`--${e.type}`, e.name)));
      return apus('quota', v.value ? 'set' : 'unset', who, v.value ? `${key}=${v.value}` : key);
    },
    async v => {
      const { entity, key } = which(v);
      const changes = [{ key, value: Number(v.value), remove: !v.value }];
      await kafka('AlterClientQuotas', { entries: [{ entity, changes }] });
      return location.hash;
    },
  );
}

function createQuota() {
  const kinds = [['A user', 'user'], ['A client id', 'client-id'],
    ['A user with a client id', 'user client-id'], ['An address', 'ip']];
  const kind = choice('Applies to', 'types', kinds);
  const names = Object.entries(entityLabels).map(([type, label]) =>
    field(`${label} (empty: the default, for all without their own quota)`, type),
  );
  kind.oninput = () => {
    const types = kind.control.value.split(' ');
    for (const label of names) label.hidden = !types.includes(label.control.name);
  };
  kind.oninput();
  offerQuota(
    'New quota',
    [
      kind,
      names,
      choice('Quota', 'key', Object.entries(quotaUnits).map(([key, unit]) => [`${key}, in ${unit}`, key])),
      field('Value', 'value', { ...decimal, required: true }),
    ],
    v => ({ entity: v.types.split(' ').map(type => ({ type, name: v[type] || null })), key: v.key }),
  );
}

/** @param {Quota} quota */
function changeQuota(quota) {
  const label = `Value, in ${quotaUnits[quota.key]} (empty: remove the quota)`;
  const input = field(label, 'value', { ...decimal, value: quota.value });
  offerQuota(`${quota.key} of ${entityName(quota.entity)}`, input, () => quota);
  input.control.select();
}

/** @param {HTMLElement} view */
function quotasView(view) {
  /** @type {Record<string, (quota: Quota) => Content>} */
  const columns = {
    'Applies to': q => entityName(q.entity),
    Quota: q => q.key,
    'Value.number': q => (Number.isInteger(q.value) ? count(q.value) : q.value),
    'Unit.wide.note': q => quotaUnits[q.key],
  };
  if (isWritable) columns['Actions.tight'] = q => rowAction('Change', q.name, () => changeQuota(q));
  const list = listing('quota', columns);
  fill(view, clusterHeading('quotas', action('New quota', createQuota)), list.parts);
  repeat(view, async () => {
    /** @type {{ entries: { entity: QuotaEntity, values: { key: string, value: number }[] }[] }} */
    const { entries } = await kafka('DescribeClientQuotas', { filters: [] });
    const rows = entries.flatMap(({ entity, values }) =>
      values.map(each => ({ ...each, entity, name: `${entityName(entity)} ${each.key}` })),
    );
    await list.update(rows.sort((a, b) => compare(a.name, b.name)));
  });
}
