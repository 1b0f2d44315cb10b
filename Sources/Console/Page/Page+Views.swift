extension Page {
    /// Topics, groups, brokers and settings.
    static let views: StaticString = #"""
        const topicHeading = (topic, current, ...tools) => [
          heading(topic, tools),
          tabs(['messages', 'partitions', 'settings'], current, { topic }),
        ];

        function trouble(partitions) {
          if (partitions.some(p => p.leader < 0)) return badge('no leader', 'bad');
          return (
            partitions.some(p => p.isr.length < p.replicas.length) &&
            badge('under-replicated', 'warn')
          );
        }

        function topicsView(view) {
          const totals = new Map();
          async function complete(topics) {
            const partitions = await withBounds(topics);
            await addSizes(partitions);
            for (const [name, own] of Map.groupBy(partitions, p => p.topic)) {
              const messages = sum(own.map(p => distance(p.start, p.end)));
              totals.set(name, { messages, size: sum(own.map(p => p.size)) });
            }
          }
          const list = listing(
            'topic',
            {
              Topic: t => [
                link(t.name, 'messages', { topic: t.name }),
                ' ',
                t.internal > 0 && badge('internal', 'note'),
                trouble(t.partitions),
              ],
              'Partitions.number.wide': t => count(t.partitions.length),
              'Replicas.number.wide': t => t.partitions[0]?.replicas.length,
              'Messages.number': t => count(totals.get(t.name)?.messages),
              'Size.number': t => size(totals.get(t.name)?.size),
            },
            { complete },
          );
          fill(view, heading('Topics', action('New topic', createTopic)), list.parts);
          repeat(view, async () => {
            const { topics } = await metadata();
            await list.update(
              topics.sort((a, b) => a.internal - b.internal || compare(a.name, b.name)),
            );
          });
        }

        function partitionsView(view, { topic }) {
          const content = el('div');
          fill(
            view,
            topicHeading(
              topic,
              'partitions',
              action('Add partitions', () => addPartitions(topic)),
              action('Delete topic', () => deleteTopic(topic)),
            ),
            content,
          );
          repeat(view, async () => {
            const partitions = await partitionsOf(topic);
            await addSizes(partitions);
            redraw(
              content,
              table(partitions, {
                Partition: p => [p.index, ' ', trouble([p])],
                Leader: p => (p.leader < 0 ? '–' : p.leader),
                'Replicas.wide': p => p.replicas.join(', '),
                'In sync.wide': p => p.isr.join(', '),
                'First.number': p => messageLink(p, p.start),
                'End.number': p => p.end ?? '–',
                'Size.number': p => size(p.size),
              }),
            );
          });
        }

        function trend({ history }) {
          if (history.length < 2) return '–';
          const change = history.at(-1) - history[0];
          if (!change) return el('span.note', 'steady');
          return change > 0
            ? el('span.warn', `↑ ${count(change)}`)
            : el('span.good', `↓ ${count(-change)}`);
        }
        const groupState = ({ state }) =>
          badge(state, { Stable: 'good', Empty: 'note' }[state] ?? 'warn');

        function groupsView(view) {
          const list = listing('group', {
            Group: g => link(g.name, 'group', { name: g.name }),
            State: groupState,
            'Topics.wide.key': g => g.topics.map(topic => topic.name).join(', '),
            'Lag.number': g => count(g.lag),
            'Trend.number': trend,
          });
          fill(view, heading('Groups'), list.parts);
          repeat(view, async () => list.update(await loadGroups()));
        }

        async function loadGroup(name) {
          const [group] = await loadGroups(name);
          if (!group) throw Error(`There is no group ${name}, or you may not see it.`);
          return check(group);
        }

        function groupView(view, { name }) {
          repeat(view, async () => {
            const group = await loadGroup(name);
            const api =
              group.type.toLowerCase() === 'consumer' ? 'ConsumerGroupDescribe' : 'DescribeGroups';
            const { members } = check(
              (await kafka(api, { names: [name] }, group.coordinator)).groups[0],
            );
            redraw(
              view,
              heading(
                name,
                action('Move offsets', () => moveOffsets(group)),
                action('Delete group', () => deleteGroup(group)),
              ),
              facts({
                State: groupState(group),
                Lag: count(group.lag),
                Trend: trend(group),
                Protocol: group.type,
                Coordinator: group.coordinator,
              }),
              table(
                group.offsets,
                {
                  Partition: idOf,
                  'Waits at.number': p => messageLink(p, p.offset),
                  'End.number': p => p.end ?? '–',
                  'Lag.number': p => count(distance(p.offset, p.end)),
                },
                'No committed offsets.',
              ),
              el('h2', 'Members'),
              table(
                members,
                {
                  'Member.code': m => m.instance ?? m.id,
                  Client: m => m.client,
                  Host: m => m.host,
                },
                'None.',
              ),
            );
          });
        }

        // What needs care, the worst first: pairs of a badge and what it is about.
        function concerns({ brokers, topics }, directories) {
          const absent = new Set(flatten(topics).flatMap(p => p.replicas));
          for (const { id } of brokers) absent.delete(id);
          const place = d => `${d.path} on broker ${d.broker}`;
          return [
            ...[...absent].map(id => [badge('down', 'bad'), `Broker ${id}`]),
            ...brokers
              .filter(({ id }) => !directories.some(d => d.broker === id))
              .map(({ id }) => [badge('not checked', 'warn'), `Broker ${id}`]),
            ...directories.filter(d => d.error).map(d => [badge('offline', 'bad'), place(d)]),
            ...directories
              .filter(d => d.total > 0 && d.free * 10n < d.total)
              .map(d => [badge('over 90% full', 'warn'), place(d)]),
            ...topics
              .filter(t => trouble(t.partitions))
              .map(t => [trouble(t.partitions), link(t.name, 'partitions', { topic: t.name })]),
          ].sort(([a], [b]) => b.matches('.bad') - a.matches('.bad'));
        }

        function brokersView(view) {
          repeat(view, async () => {
            const cluster = await metadata();
            const partitions = flatten(cluster.topics);
            const directories = await gather(cluster.brokers, async ({ id }) =>
              (await kafka('DescribeLogDirs', { topics: [] }, id)).directories.map(d => ({
                ...d,
                broker: id,
              })),
            );
            const all = concerns(cluster, directories);
            redraw(
              view,
              heading('Brokers'),
              table(
                all.slice(0, 50),
                { 'Needs care.tight': c => c[0], Where: c => c[1] },
                el('span.good', 'No problems found.'),
              ),
              all.length > 50 && note(`And ${count(all.length - 50)} more.`),
              facts({
                Cluster: cluster.cluster,
                Topics: count(cluster.topics.length),
                Partitions: count(partitions.length),
              }),
              table(
                cluster.brokers.sort((a, b) => a.id - b.id),
                {
                  Broker: b => link(`Broker ${b.id}`, 'settings', { broker: b.id }),
                  Address: b => `${b.host}:${b.port}`,
                  'Rack.wide': b => b.rack ?? '–',
                  'Leads.number': b => count(partitions.filter(p => p.leader === b.id).length),
                },
              ),
              el('h2', 'Log directories'),
              table(directories, {
                'Path.code': d => d.path,
                'Broker.number': d => d.broker,
                'Free.number': d => size(d.free),
                'Disk.number.wide': d => size(d.total),
              }),
            );
          });
        }

        // By Kafka's ConfigSource. A default has no entry.
        const sources = { 1: 'topic', 2: 'broker', 3: 'all brokers', 4: 'set at start' };

        async function settingsView(view, { topic, broker }) {
          if (!topic) broker ??= Math.min(...(await metadata([])).brokers.map(b => b.id));
          const owner = topic ? { type: 2, name: topic } : { type: 4, name: String(broker) };
          const list = listing(
            'setting',
            {
              Setting: s => [
                el('b', s.name),
                ' ',
                sources[s.source] && badge(sources[s.source], 'accent'),
                el('div.note', s.meaning),
              ],
              'Value.code.third': s =>
                s.sensitive ? el('i.note', 'hidden') : (s.value ?? el('i.note', 'none')),
              '.tight': s => !s.readOnly && action('Edit', () => changeSetting(owner, s, broker)),
            },
            { step: 500 },
          );
          fill(
            view,
            topic ? topicHeading(topic, 'settings') : heading(`Settings of broker ${broker}`),
            list.parts,
          );
          repeat(view, async () => {
            const { results } = await kafka(
              'DescribeConfigs',
              { owners: [owner], meanings: 1 },
              broker,
            );
            await list.update(
              results[0].settings.sort((a, b) => a.source - b.source || compare(a.name, b.name)),
            );
          });
        }
        """#
}
