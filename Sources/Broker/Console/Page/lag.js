// Groups: their members, their committed offsets and their lag.

/** @param {Pick<Group, 'type'>} group */
const isShare = group => group.type.toLowerCase() === 'share';
/** @param {Pick<Group, 'type'>} group */
const isStreams = group => group.type.toLowerCase() === 'streams';

/**
 * Adds to each group its members, and what is assigned to them.
 * @param {Group[]} groups
 * @param {number} coordinator
 */
async function addMembers(groups, coordinator) {
  for (const group of groups) if (group.state === 'Empty') group.members = [];
  const active = groups.filter(group => !group.members);
  const byName = new Map(active.map(group => [group.name, group]));
  /** @type {Record<string, string>} */
  const byType = {
    consumer: 'ConsumerGroupDescribe', share: 'ShareGroupDescribe', streams: 'StreamsGroupDescribe',
  };
  const byAPI = Map.groupBy(active, group => byType[group.type.toLowerCase()] ?? 'DescribeGroups');
  for (const [api, own] of byAPI) {
    const response = await kafka(api, { names: own.map(group => group.name) }, coordinator);
    for (const { name, error, protocol, members, topology } of response.groups) {
      if (error) continue;
      for (const member of members) {
        if (topology) member.assigned = inputsOf(member.has.active, topology.parts);
        else if (api !== 'DescribeGroups') member.assigned = expand(member.has.topics);
        else member.assigned = protocol === 'consumer' ? decodeAssignment(member.has) : [];
      }
      byName.get(name).members = members;
    }
  }
}

/**
 * @param {{ name: string, partitions: number[] }[]} topics
 * @returns {Partition[]}
 */
const expand = topics => topics.flatMap(t => t.partitions.map(index => ({ topic: t.name, index })));

/**
 * The partitions that tasks of a streams group read. A narrow input may lack some of them.
 * @param {Tasks[]} tasks
 * @param {{ id: string, sources: string[], repartitioned: { name: string }[] }[]} parts
 */
const inputsOf = (tasks, parts) => expand(tasks.flatMap(({ subtopology, partitions }) =>
  parts.filter(part => part.id === subtopology)
    .flatMap(part => [...part.sources, ...part.repartitioned.map(topic => topic.name)])
    .map(name => ({ name, partitions }))));

/**
 * The partitions with a committed offset or a member. Those whose offset cannot be read now are among
 * them, so that the group's lag is unknown and not too low.
 * @param {Group} group
 */
function progressOf(group) {
  /** @type {Map<string, Progress>} */
  const byID = new Map();
  for (const p of flatten(group.topics)) {
    if (p.error) byID.set(idOf(p), { topic: p.topic, index: p.index, isUnknown: true });
    else if (p.offset >= 0) byID.set(idOf(p), p);
  }
  for (const member of group.members ?? []) {
    for (const p of member.assigned) {
      const known = byID.get(idOf(p));
      byID.set(idOf(p), { ...p, ...known, member, readers: (known?.readers ?? 0) + 1 });
    }
  }
  return [...byID.values()].sort((a, b) => compare(a.topic, b.topic) || a.index - b.index);
}

/**
 * All groups, the one named, or those that read a topic. The largest lag comes first.
 * `gap` says why groups may be missing.
 * @param {{ name?: string, topic?: string }} wanted
 */
async function loadGroups({ name, topic }) {
  const { found, gap } = await askCoordinators('__consumer_offsets', async id => {
    /** @type {Group[]} */
    const all = (await kafka('ListGroups', { states: [], types: [] }, id)).groups;
    const listed = all.filter(group => name == null || group.name === name);
    if (!listed.length) return [];
    /** @type {Group[]} */
    const fetched = [];
    for (const [shares, groups] of Map.groupBy(listed, isShare)) {
      const api = shares ? 'DescribeShareGroupOffsets' : 'OffsetFetch';
      for (const group of (await kafka(api, { groups }, id)).groups) fetched.push(group);
    }
    const byName = new Map(fetched.map(group => [group.name, group]));
    await addMembers(listed, id);
    return listed.map(group => ({ ...group, ...byName.get(group.name), coordinator: id }));
  });
  for (const group of found) {
    group.progress = progressOf(group).filter(p => !topic || p.topic === topic);
  }
  const groups = found.filter(group => !topic || group.progress.length);
  const names = new Set(groups.flatMap(group => group.progress.map(p => p.topic)));
  const { topics } = await metadata([...names]);
  const deleted = new Set(topics.filter(t => t.error === unknownTopic).map(t => t.name));
  const byID = new Map((await withBounds(topics)).map(p => [idOf(p), p]));
  for (const group of groups) {
    if (isStreams(group)) {
      /** @param {Progress} p */
      const isReal = p => byID.has(idOf(p)) || p.offset != null || p.isUnknown;
      group.progress = group.progress.filter(isReal);
      // A view of one topic has not loaded the others.
      if (!topic) for (const m of group.members ?? []) m.assigned = m.assigned.filter(isReal);
    }
    group.progress = group.progress.map(p => ({ ...byID.get(idOf(p)), ...p }));
    // Without a committed offset, every message waits. A share group's settings decide that.
    for (const p of group.progress) {
      const from = isShare(group) || p.isUnknown ? p.offset : p.offset ?? p.start;
      p.lag = p.unfinished >= 0 ? p.unfinished : messagesFrom(p, from);
    }
    const lags = group.progress.filter(p => !deleted.has(p.topic)).map(p => p.lag);
    if (!group.error && group.members && lags.length) group.lag = sum(lags);
    group.lags = samplesOf(`lag ${topic ?? ''} ${group.name}`).add(group.lag);
  }
  groups.sort((a, b) => compare(b.lag ?? -1n, a.lag ?? -1n) || compare(a.name, b.name));
  return { groups, gap };
}

/** @param {string} name @returns {Promise<Group>} */
async function loadGroup(name) {
  const { groups, gap } = await loadGroups({ name });
  if (groups.length) return check(groups[0]);
  if (gap) throw Error(`The group ${name} cannot be found now: ${gap}.`);
  throw Error(`There is no group ${name}, or you may not see it.`);
}
