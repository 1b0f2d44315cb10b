extension Page {
    /// What the views want to know of the cluster.
    static let cluster: StaticString = #"""
        const [latest, earliest] = [-1, -2];
        const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
        const larger = (a, b) => (a > b ? a : b);
        const smaller = (a, b) => (a < b ? a : b);
        const idOf = p => `${p.topic}-${p.index}`;
        const forAll = (items, work) => Promise.all([...items].map(work));
        // What is not known is undefined, and so is all that is computed from it.
        const sum = values =>
          values.includes(undefined) ? undefined : values.reduce((a, b) => a + b, 0n);
        const distance = (from, to) => (from >= 0 && to >= 0 ? larger(to - from, 0n) : undefined);

        const flatten = topics =>
          topics.flatMap(t => t.partitions.map(p => ({ ...p, topic: t.name })));
        const nest = (partitions, entry) =>
          [...Map.groupBy(partitions, p => p.topic)].map(([name, list]) => ({
            name,
            partitions: list.map(entry),
          }));

        const metadata = names => kafka('Metadata', { topics: names?.map(name => ({ name })) });

        // Asks each of the brokers. One that fails is reported, and the others still count.
        async function gather(brokers, ask) {
          return (await forAll(brokers, each => ask(each).catch(e => (report(e), [])))).flat();
        }

        // Sets `field` of each partition to its offset at `time`.
        async function addOffsets(partitions, field, time) {
          const byLeader = Map.groupBy(
            partitions.filter(p => p.leader >= 0),
            p => p.leader,
          );
          const answers = await gather(byLeader, async ([leader, led]) => {
            const topics = nest(led, p => ({ index: p.index, epoch: -1, time }));
            return flatten((await kafka('ListOffsets', { topics }, leader)).topics);
          });
          const offsets = new Map(answers.filter(p => !p.error).map(p => [idOf(p), p.offset]));
          for (const p of partitions) p[field] = offsets.get(idOf(p));
        }

        async function withBounds(topics) {
          const all = flatten(topics);
          await Promise.all([addOffsets(all, 'start', earliest), addOffsets(all, 'end', latest)]);
          return all.sort((a, b) => a.index - b.index);
        }

        const partitionsOf = async topic => withBounds((await metadata([topic])).topics.map(check));

        // Sizes need a right on the cluster. Without it they stay unknown.
        async function addSizes(partitions) {
          await forAll(
            Map.groupBy(partitions, p => p.leader),
            async ([leader, led]) => {
              const request = { topics: nest(led, p => p.index) };
              const answer = await kafka('DescribeLogDirs', request, leader).catch(() => null);
              const logs = flatten(answer?.directories.flatMap(d => d.topics) ?? []);
              const sizes = new Map(logs.filter(p => !p.future).map(p => [idOf(p), p.size]));
              for (const p of led) p.size = sizes.get(idOf(p));
            },
          );
        }

        // The last lags of each group, as this page has seen them.
        const lagHistory = new Map();

        // All groups, or the one named, with committed offsets and lag. The largest lag comes first.
        async function loadGroups(name) {
          const groups = await gather((await metadata([])).brokers, async ({ id }) => {
            const listed = (await kafka('ListGroups', { states: [], types: [] }, id)).groups.filter(
              group => name == null || group.name === name,
            );
            if (!listed.length) return [];
            const fetched = await kafka('OffsetFetch', { groups: listed }, id);
            const byName = new Map(fetched.groups.map(group => [group.name, group]));
            return listed.map(group => ({ ...group, ...byName.get(group.name), coordinator: id }));
          });
          const names = new Set(groups.flatMap(group => group.topics.map(topic => topic.name)));
          const partitions = await withBounds((await metadata([...names])).topics);
          const byID = new Map(partitions.map(p => [idOf(p), p]));
          for (const group of groups) {
            group.offsets = flatten(group.topics)
              .filter(p => p.offset >= 0)
              .map(p => ({ ...byID.get(idOf(p)), ...p }))
              .sort((a, b) => compare(a.topic, b.topic) || a.index - b.index);
            if (!group.error) group.lag = sum(group.offsets.map(p => distance(p.offset, p.end)));
            group.history = (lagHistory.get(group.name) ?? []).concat(group.lag ?? []).slice(-20);
            lagHistory.set(group.name, group.history);
          }
          return groups.sort(
            (a, b) => compare(b.lag ?? -1, a.lag ?? -1) || compare(a.name, b.name),
          );
        }
        """#
}
