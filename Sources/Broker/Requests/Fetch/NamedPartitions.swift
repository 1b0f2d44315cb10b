internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The partitions that the last request of an `ImplicitSession` has named, with what was last said of each.
///
/// A client keeps their order from request to request, or rotates it, so few lookups need a hash. An entry has no references and
/// fits a cache line, because a request comes to each after a pause, when none is cached.
struct NamedPartitions: Sendable {
    /// What an incremental request would say.
    struct Changes {
        var changed: [FetchTarget] = []
        var forgotten: [FetchTarget] = []
    }

    private struct Topic: Hashable {
        let name: ExactString
        let id: TopicID
    }

    private struct Key: Hashable {
        /// Its place in `topics`.
        let topic: Int32
        let partition: Int32
    }

    private struct Entry {
        let key: Key
        var asked: (offset: Int64, maxBytes: Int32, leaderEpoch: Int32)
        /// Where the last request that named it did so, counted from the first request on.
        var position: Int
        var told = (highWatermark: Offset.none, lastStable: Offset.none, logStart: Offset.none)
        var hasAbortedList = false
        /// Its place in the outcome, while a response is made; -1 if it was not read.
        var read: Int32 = -1
    }

    private var topics = PlacedMap<Topic, Void>()
    private var entries: [Entry] = []
    private var placesByKey: [Key: Int] = [:]
    /// The last request's places in `entries`, and how many partitions of which topic follow each other in it.
    private var places: [Int32] = []
    private var runs: [(topic: Int, count: Int)] = []
    /// The position of its first partition.
    private var start = 0

    /// Returns nil for a request that names a partition twice, or a name that no topic can have. The value is of no use then.
    mutating func update(_ request: FetchRequest) -> Changes? {
        var changes = Changes()
        start += places.count
        places.removeAll(keepingCapacity: true)
        runs.removeAll(keepingCapacity: true)
        for named in request.topics where !named.partitions.isEmpty {
            if named.topic.utf8.count > TopicName.maximumLength { return nil }
            let topic = Topic(name: named.topic.exact, id: named.topicId)
            let number = topics.place(of: topic) ?? topics.insert((), forKey: topic)
            if runs.last?.topic != number { runs.append((number, 0)) }
            runs[runs.count - 1].count += named.partitions.count
            guard update(named, as: Int32(number), &changes) else { return nil }
        }
        if entries.count == places.count { return changes }
        // Topics are never removed, and the bounds count only the partitions that are named.
        if max(entries.count, topics.count) > 4 * places.count { return nil }
        changes.forgotten = removeUnnamed()
        return changes
    }

    private mutating func update(
        _ topic: FetchRequest.FetchTopic, as number: Int32, _ changes: inout Changes
    ) -> Bool {
        var place = Int(places.last ?? -1)
        for index in topic.partitions.indices {
            let key = Key(topic: number, partition: topic.partitions[index].partition)
            let asked = (
                topic.partitions[index].fetchOffset, topic.partitions[index].partitionMaxBytes,
                topic.partitions[index].currentLeaderEpoch
            )
            let position = start + places.count
            place += 1
            if place >= entries.count || entries[place].key != key {
                place = placesByKey[key] ?? entries.count
            }
            places.append(Int32(place))
            if place == entries.count {
                placesByKey[key] = place
                entries.append(Entry(key: key, asked: asked, position: position))
            } else {
                if exchange(&entries[place].position, with: position) >= start { return false }
                if exchange(&entries[place].asked, with: asked) == asked { continue }
            }
            changes.changed.append(FetchTarget(topic.partitions[index], of: topic))
        }
        return true
    }

    private mutating func removeUnnamed() -> [FetchTarget] {
        let forgotten = entries.filter { $0.position < start }.map { entry in
            let topic = topics.key(at: Int(entry.key.topic))
            return FetchTarget(
                forgetting: .init(
                    topic: topic.name, topicID: topic.id, partition: entry.key.partition))
        }
        entries = places.map { entries[Int($0)] }
        places = entries.indices.map { Int32($0) }
        placesByKey = Dictionary(uniqueKeysWithValues: zip(entries.lazy.map(\.key), 0...))
        return forgotten
    }

    /// - Precondition: the last request has named it.
    private mutating func place(of target: FetchTarget) -> Int {
        guard let topic = topics.place(of: Topic(name: target.topic.exact, id: target.topicID)),
            let place = placesByKey[Key(topic: Int32(topic), partition: target.partition)]
        else { preconditionFailure("a session has a partition that its request has not named") }
        return place
    }

    /// In the order of the request, which says who comes first under a limit of bytes.
    mutating func inOrder(_ targets: [FetchTarget]) -> [FetchTarget] {
        if targets.count < 2 { return targets }
        let positions = targets.map { place(of: $0) }.map { entries[$0].position }
        return targets.indices.sorted { positions[$0] < positions[$1] }.map { targets[$0] }
    }

    /// The response with every partition of the request.
    mutating func answer(_ outcome: FetchOutcome, for call: Call<FetchResponse>) -> FetchAnswer {
        let read = outcome.targets.map { place(of: $0) }
        for (index, (place, data)) in zip(read, outcome.data).enumerated() {
            entries[place].told = (data.highWatermark, data.lastStableOffset, data.logStartOffset)
            entries[place].hasAbortedList = data.aborted != nil
            entries[place].read = Int32(index)
        }
        defer { for place in read { entries[place].read = -1 } }
        return call.prepare(
            isFlat: outcome.isFlat, capacity: 512 + 42 * places.count + 24 * runs.count
        ) {
            write(outcome, to: &$0, correlationID: call.head.correlationID, version: call.version)
        } message: {
            response(outcome)
        }
    }

    @inline(__always) private func data(of entry: Entry, in outcome: FetchOutcome)
        -> FetchOutcome.PartitionData
    {
        if entry.read >= 0 { return outcome.data[Int(entry.read)] }
        return FetchOutcome.PartitionData(
            highWatermark: entry.told.highWatermark, lastStableOffset: entry.told.lastStable,
            logStartOffset: entry.told.logStart, aborted: entry.hasAbortedList ? [] : nil)
    }

    /// As `FetchOutcome.write`.
    private func write(
        _ outcome: FetchOutcome, to writer: inout ByteWriter, correlationID: Int32, version: Int16
    ) -> Int {
        FetchOutcome.writeHead(to: &writer, correlationID, session: 0, topics: runs.count, version)
        var next = 0
        for run in runs {
            let topic = topics.key(at: run.topic)
            FetchOutcome.writeTopic(
                to: &writer, topic.name.text, topic.id, partitions: run.count, version)
            for index in next..<next + run.count {
                let entry = entries[Int(places[index])]
                data(of: entry, in: outcome).write(
                    to: &writer, partition: entry.key.partition, version: version)
                if version >= 12 { writer.write(0 as UInt8) }
            }
            if version >= 12 { writer.write(0 as UInt8) }
            next += run.count
        }
        if version >= 12 { writer.write(0 as UInt8) }
        return places.count + (version >= 7 ? 1 : 0)
    }

    private func response(_ outcome: FetchOutcome) -> FetchResponse {
        var (response, rest) = (FetchResponse(), places[...])
        for run in runs {
            var topic = FetchResponse.FetchableTopicResponse()
            topic.topic = topics.key(at: run.topic).name.text
            topic.topicId = topics.key(at: run.topic).id
            topic.partitions = rest.prefix(run.count).map { entries[Int($0)] }.map {
                data(of: $0, in: outcome).message(partition: $0.key.partition)
            }
            response.responses.append(topic)
            rest = rest.dropFirst(run.count)
        }
        return response
    }
}
