// The cluster as a whole: its health, brokers, controllers, reassignments and transactions.

const clusterViews = 'brokers clients controllers reassignments transactions acls users quotas audit'.split(' ');
/** @param {string} current @param {...Content} tools */
const clusterHeading = (current, ...tools) => [heading('Cluster', tools), tabs(clusterViews, current)];

/**
 * What `apus cluster` would report. A check that fails is a finding too.
 * @returns {Promise<Finding[]>}
 */
async function checkHealth() {
  try {
    return (await call('health')).findings;
  } catch (error) {
    const sentence = `the health check failed. ${error.message}`;
    return [{ severity: 'problem', label: 'not known', subject: 'Cluster', sentence, topics: [] }];
  }
}

// Keeps the line under the header up to date. The brokers' view shows the findings itself.
async function watchHealth() {
  for (let wait = 500; ; wait = 5000) {
    await pause(wait);
    if (mustLogIn() || document.hidden || find('.findings')) continue;
    const findings = await checkHealth();
    if (!mustLogIn()) showHealth(findings);
  }
}

/** @type {Finding[]} */
let lastFindings = [];

/** @param {Finding[]} findings */
function showHealth(findings) {
  lastFindings = findings;
  const [first, ...others] = findings.filter(finding => finding.severity === 'problem');
  redraw(
    find('#health'),
    first && [link(counted(others.length + 1, 'problem'), 'brokers'), `: ${first.sentence}`],
  );
}

/** @param {Finding[]} findings */
const findingsTable = findings => [
  table(
    findings.slice(0, 50),
    {
      'Needs care.tight': f => badge(f.label, f.severity === 'problem' ? 'bad' : 'warn'),
      'Where.where': f => [
        f.subject,
        f.topics.map((topic, n) => [n > 0 && ', ', link(topic, 'partitions', { topic })]),
      ],
      'What to do': f => f.sentence,
    },
    el('span.good', 'No problems found.'),
  ),
  findings.length > 50 && note(`And ${count(findings.length - 50)} more.`),
];

/** @param {HTMLElement} view */
function brokersView(view) {
  const [health, content] = [el('div.findings', el('p.empty', 'Checking…')), el('div')];
  fill(view, clusterHeading('brokers'), health, content);
  async function refreshHealth() {
    const findings = await checkHealth();
    showHealth(findings);
    redraw(health, findingsTable(findings));
  }
  async function refreshBrokers() {
    const { cluster, brokers, topics } = await metadata();
    const partitions = flatten(topics);
    const { found, failed } = await gather(brokers.map(b => b.id), async broker => {
      /** @type {Decoded[]} */
      const directories = (await kafka('DescribeLogDirs', { topics: [] }, broker)).directories;
      return directories.map(d => ({ ...d, broker }));
    });
    redraw(
      content,
      facts({
        Cluster: cluster,
        Topics: count(topics.length),
        Partitions: count(partitions.length),
      }),
      table(brokers.sort((a, b) => a.id - b.id), {
        Broker: b => [
          link(`Broker ${b.id}`, 'settings', { broker: b.id }),
          failed.includes(b.id) && silentBrokers.has(b.id) && [' ', badge('no response', 'bad')],
        ],
        Address: b => `${b.host}:${b.port}`,
        'Rack.wide': b => b.rack ?? '–',
        'Replicas.number.wide': ({ id }) =>
          count(partitions.filter(p => p.replicas.includes(id)).length),
        'Leads.number': b => count(partitions.filter(p => p.leader === b.id).length),
      }),
      el('h2', 'Log directories'),
      table(found, {
        'Path.code': d => d.path,
        'Broker.number': d => d.broker,
        'Free.number': d => size(d.free),
        'Disk.number.wide': d => size(d.total),
      }),
    );
  }
  repeat(view, () => Promise.all([refreshHealth(), refreshBrokers()]));
}

/** @param {HTMLElement} view */
function controllersView(view) {
  const content = el('div', loading());
  fill(view, clusterHeading('controllers'), content);
  repeat(view, async () => {
    const topics = [{ name: '__cluster_metadata', partitions: [{ index: 0 }] }];
    /** @type {{ topics: Decoded[], nodes: Decoded[] }} */
    const response = await kafka('DescribeQuorum', { topics });
    const [quorum] = flatten(response.topics);
    /** @param {Decoded} node */
    function endpoint({ id }) {
      const listener = response.nodes.find(node => node.id === id)?.listeners[0];
      // A port has no sign.
      return listener ? `${listener.host}:${listener.port & 0xffff}` : '–';
    }
    if (quorum.error) {
      return redraw(
        content,
        el('p.bad', 'The controllers have no leader. A majority of these voters must be running.'),
        table(response.nodes, { Node: node => node.id, Address: endpoint }),
      );
    }
    /** @type {Decoded[]} */
    const nodes = [...quorum.voters, ...quorum.observers];
    const leader = nodes.find(node => node.id === quorum.leader);
    redraw(
      content,
      facts({ Leader: quorum.leader, Epoch: quorum.epoch, 'High watermark': quorum.committed }),
      table(nodes, {
        Node: node => node.id,
        Role: node => {
          if (node === leader) return badge('leader', 'good');
          return quorum.voters.includes(node) ? 'voter' : 'observer';
        },
        'Address.wide': endpoint,
        'Lag.number': node => count(distance(node.end, leader.end)),
        // The leader's last fetch is the time of its response.
        'Last fetch.number': node =>
          node.fetched < 0 ? 'never' : `${duration(leader.fetched - node.fetched)} ago`,
      }),
    );
  });
}

/**
 * Sets `copied` and `size` of each partition: the bytes on its new replicas, and those they need.
 * @param {Decoded[]} moves
 */
async function addCopiedBytes(moves) {
  const request = { topics: nest(moves, p => p.index) };
  const brokers = new Set(moves.flatMap(p => p.replicas));
  const { found, failed } = await gather(brokers, async broker => {
    /** @type {Decoded[]} */
    const directories = (await kafka('DescribeLogDirs', request, broker)).directories;
    return flatten(directories.flatMap(d => d.topics)).map(p => ({ ...p, broker }));
  });
  /** @type {Map<string, Decoded[]>} */
  const logs = Map.groupBy(found.filter(p => !p.future), idOf);
  for (const move of moves) {
    const own = logs.get(idOf(move)) ?? [];
    if (own.every(p => move.adding.includes(p.broker))) continue;
    move.size = own.map(p => p.size).reduce(larger) * BigInt(move.adding.length);
    if (failed.some(broker => move.adding.includes(broker))) continue;
    move.copied = sum(own.filter(p => move.adding.includes(p.broker)).map(p => p.size));
  }
}

/** @param {HTMLElement} view */
function reassignmentsView(view) {
  /** @type {Record<string, (p: Decoded) => Content>} */
  const columns = {
    Partition: p => link(p.name, 'partitions', { topic: p.topic }),
    'Replicas.wide': p => p.replicas.join(', '),
    Adding: p => p.adding.join(', ') || '–',
    Removing: p => p.removing.join(', ') || '–',
    'Copied.number': p => (p.size === undefined ? '–' : `${size(p.copied)} of ${size(p.size)}`),
  };
  const list = listing('reassignment', columns);
  fill(view, clusterHeading('reassignments'), list.parts);
  repeat(view, async () => {
    const moves = flatten((await kafka('ListPartitionReassignments', {})).topics);
    await addCopiedBytes(moves);
    moves.sort((a, b) => compare(a.topic, b.topic) || a.index - b.index);
    await list.update(moves.map(p => ({ ...p, name: idOf(p) })));
  });
}

/** @param {HTMLElement} view */
function transactionsView(view) {
  /** @param {Decoded} transaction */
  const isOpen = ({ state }) => state === 'Ongoing' || state.startsWith('Prepare');
  /** @type {Record<string, (t: Decoded) => Content>} */
  const columns = {
    'Transactional id': t => t.name,
    State: t => badge(t.state, isOpen(t) ? 'warn' : 'note'),
    'Producer.number.wide': t => t.producer,
    'Began (UTC).tight.wide': t => (t.began >= 0 ? time(t.began) : '–'),
    'Timeout.number.wide': t => (t.timeout ? duration(t.timeout) : '–'),
    Partitions: t => partitionList(expand(t.topics ?? [])) || '–',
  };
  const list = listing('transaction', columns);
  fill(view, clusterHeading('transactions'), list.parts);
  repeat(view, async () => {
    const { found, gap } = await askCoordinators('__transaction_state', async id => {
      /** @type {Decoded[]} */
      const all = (await kafka('ListTransactions', { states: [], producers: [] }, id)).transactions;
      const names = all.filter(isOpen).map(t => t.name);
      /** @type {Decoded[]} */
      const described = (await kafka('DescribeTransactions', { names }, id)).transactions;
      const byName = new Map(described.filter(t => !t.error).map(t => [t.name, t]));
      return all.map(t => byName.get(t.name) ?? t);
    });
    found.sort((a, b) => compare(isOpen(b), isOpen(a)) || compare(a.name, b.name));
    await list.update(found, gap);
  });
}
