// The list of ACLs, and the dialogs that add and delete one.

// By Kafka's codes. 1 matches anything in a filter.
const resourceTypes = '- - Topic Group Cluster TransactionalId DelegationToken User'.split(' ');
const operations = `- - All Read Write Create Delete Alter Describe ClusterAction DescribeConfigs
  AlterConfigs IdempotentWrite CreateTokens DescribeTokens TwoPhaseCommit`.split(/\s+/);
const [literal, prefixed] = [3, 4];
const [deny, allow] = [2, 3];
const clusterType = resourceTypes.indexOf('Cluster');
/** The resources for which `apus acl` has an option. @type {Fields} */
const resourceOptions = {
  Topic: '--topic',
  Group: '--group',
  Cluster: '--cluster',
  TransactionalId: '--transactional-id',
};

/** @param {ACL} acl */
const resourceOf = ({ type, name }) => `${resourceTypes[type] ?? type} ${name}`;

/** @type {Record<string, (row: { acl: ACL }) => Content>} */
const aclColumns = {
  Principal: ({ acl }) => acl.principal,
  Permission: ({ acl }) => (acl.permission === allow ? badge('allow', 'good') : badge('deny', 'bad')),
  Operation: ({ acl }) => operations[acl.operation] ?? acl.operation,
  Resource: ({ acl }) => [resourceOf(acl), acl.pattern === prefixed && [' ', badge('prefix', 'note')]],
  'Host.wide': ({ acl }) => acl.host,
};

/** @param {string[]} verb @param {ACL} acl */
function aclCommand(verb, { type, name, pattern, principal, host, operation, permission }) {
  const resource = resourceOptions[resourceTypes[type]];
  if (!resource) return '# apus has no option for this type of resource.';
  return apus(
    'acl',
    verb,
    valued(permission === allow ? '--allow' : '--deny', principal),
    type === clusterType ? resource : valued(resource, name),
    pattern === prefixed ? '--prefixed' : [],
    ['--operation', `${operations[operation]}`],
    valued('--host', host),
  );
}

function createACL() {
  /** @param {Fields} v @returns {ACL} */
  const aclOf = v => ({
    type: resourceTypes.indexOf(v.type),
    name: v.name ?? 'kafka-cluster',
    pattern: Number(v.pattern ?? literal),
    principal: v.principal,
    host: v.host,
    operation: operations.indexOf(v.operation),
    permission: Number(v.permission),
  });
  const resource = [
    field('Name (* for all)', 'name', { required: true }),
    choice('Match', 'pattern', [['This name', `${literal}`], ['Names with this prefix', `${prefixed}`]]),
  ];
  const type = choice('Resource', 'type', Object.keys(resourceOptions).map(name => [name]));
  // The cluster has one name. A disabled field has no value.
  type.oninput = () => {
    for (const label of resource) label.hidden = label.control.disabled = type.control.value === 'Cluster';
  };
  // All comes last, so that nobody grants it by accident.
  const offered = [...operations.slice(operations.indexOf('Read'), operations.indexOf('CreateTokens')), 'All'];
  offer(
    'New ACL',
    'Create',
    [
      field('Principal', 'principal', { required: true, placeholder: 'User:alice' }),
      el(
        'div.pair',
        choice('Permission', 'permission', [['Allow', `${allow}`], ['Deny', `${deny}`]]),
        choice('Operation', 'operation', offered.map(name => [name])),
      ),
      type,
      el('div.pair', resource),
      field("The client's address (* for all)", 'host', { required: true, value: '*' }),
    ],
    v => aclCommand(['add'], aclOf(v)),
    async v => {
      // Such an ACL would match only a name with a *, so one that denies would deny nothing.
      if (/.\*$/s.test(v.name ?? '')) throw Error('A * is a wildcard only alone. Match a prefix instead.');
      await kafka('CreateAcls', { acls: [aclOf(v)] });
      return location.hash;
    },
  );
}

/** @param {ACL} acl */
function deleteACL(acl) {
  async function remove() {
    const { results } = await kafka('DeleteAcls', { filters: [acl] });
    results[0].matches.forEach(check);
  }
  offerDeletion(acl.principal, aclCommand(['remove', '--execute'], acl), remove, 'acls', {
    title: `Delete an ACL of ${acl.principal}`,
    details: facts(
      Object.fromEntries(
        Object.entries(aclColumns).map(([title, cell]) => [title.split('.')[0], cell({ acl })]),
      ),
    ),
  });
}

/** @param {HTMLElement} view */
function aclsView(view) {
  /** @type {Record<string, (row: { name: string, acl: ACL }) => Content>} */
  const columns = { ...aclColumns };
  if (isWritable) {
    columns['Actions.tight'] = ({ acl }) => rowAction('Delete', JSON.stringify(acl), () => deleteACL(acl));
  }
  const list = listing('ACL', columns);
  fill(view, clusterHeading('acls', action('New ACL', createACL)), list.parts);
  repeat(view, async () => {
    const filter = { type: 1, pattern: 1, operation: 1, permission: 1 };
    const response = await kafka('DescribeAcls', filter).catch(error => {
      if (!error.message.startsWith('SECURITY_DISABLED')) throw error;
    });
    if (!response) {
      const reason = 'This cluster has no authorizer, so every client may do everything.';
      return redraw(view, clusterHeading('acls'), el('p.empty', reason));
    }
    const rows = [];
    for (const { acls, ...resource } of response.resources) {
      for (const entry of acls) {
        const acl = { ...resource, ...entry };
        rows.push({ acl, name: `${acl.principal} ${resourceOf(acl)}` });
      }
    }
    await list.update(rows.sort((a, b) => compare(a.name, b.name) || a.acl.operation - b.acl.operation));
  });
}
