internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

/// Keeps track of how much a stage's outputs have, so that a later load notices if they are from
/// another moment than the state. It only warns, because an output may be replaced on purpose.
///
/// Bound: it follows `topicLimit` topics.
struct OutputWatch {
    /// By topic: its id, and its ends when a stage of the run first asked for them. No stage had written
    /// to it before that. Topic names are ASCII.
    typealias FirstEnds = Watched<[String: (id: String, ends: [Int64])]>

    private static let topicLimit = 8
    /// A search for the last result gives up after so many records of a partition.
    private static let searchLimit: Int64 = 100_000
    /// On a cluster, the stage only counts its own records for this long after it has asked for the ends.
    private static let measureMilliseconds: Int64 = 1000
    /// A request that has failed may have held up a commit for long, so the next one waits this long.
    private static let retryMilliseconds: Int64 = 600_000

    private let backend: any EventBackend
    /// Topic names are ASCII.
    private(set) var outputs: [String: OutputProgress] = [:]
    /// Topic names are ASCII.
    private var nextMeasure: [String: MonotonicTime] = [:]
    private let firstEnds: FirstEnds

    init(_ backend: any EventBackend, _ firstEnds: FirstEnds) {
        self.backend = backend
        self.firstEnds = firstEnds
    }

    /// Holds what the state has stored against the topic, and from then on expects what the topic has.
    /// Returns whether the topic is known to lack results.
    mutating func check(_ topic: String, against stored: OutputProgress) async -> Bool {
        guard hasRoom(for: topic), let (id, ends) = try? await measure(topic) else { return false }
        let size = ends.reduce(0, &+)
        var isOlder = id == stored.topicID && size < stored.size
        // After a loss a leader skips offsets, so the size no longer says what the topic has.
        let gaps = try? await backend.gaps(of: topic, below: Dictionary(zip(0..., ends)) { $1 })
        let hasGaps = gaps?.values.contains { $0 != .none } == true
        let isReplaced = id != stored.topicID || hasGaps && size &- stored.size > OffsetGap.unit / 2
        // Accepting a loss keeps the ends as they were.
        let hasLoss = (try? await backend.hasAcceptedLossAfterStart(in: topic)) == true
        if isReplaced || hasLoss && !isOlder, let last = stored.last {
            let mayBeGone = stored.endsWithTombstone ? try? await backend.isCompacted(topic) : false
            if mayBeGone == false {
                // Another stage may have written an equal record since, such as the same late one.
                let restored = id == stored.topicID ? nil : firstEnds.value[topic]?.ends
                isOlder = (try? await lacks(last, in: topic, before: restored ?? ends)) == true
            }
        }
        outputs[topic] = OutputProgress(
            topicID: id, size: isReplaced || isOlder ? size : stored.size,
            last: isOlder ? nil : stored.last, endsWithTombstone: stored.endsWithTombstone)
        return isOlder
    }

    /// Counts records that are about to be committed.
    mutating func add(_ parts: [EventOutput.Part]) async {
        for (topic, parts) in Dictionary(grouping: parts, by: \.topic).sorted(by: {
            $0.key < $1.key
        })
        where hasRoom(for: topic) {
            await refresh(topic)
            outputs[topic]?.size &+= Int64(parts.reduce(0) { $0 + $1.records.count })
            guard let last = parts.last?.records.last else { continue }
            let fingerprint = RecordFingerprint(
                offset: 0, timestamp: last.timestamp ?? backend.runtime.wallTime,
                checksum: RecordFingerprint.checksum(key: last.key, value: last.value))
            outputs[topic]?.last = fingerprint
            outputs[topic]?.endsWithTombstone = last.value == nil
        }
    }

    private func hasRoom(for topic: String) -> Bool {
        outputs[topic] != nil || outputs.count < Self.topicLimit
    }

    private mutating func refresh(_ topic: String) async {
        let now = backend.runtime.now
        guard nextMeasure[topic] ?? now <= now else { return }
        guard let (id, ends) = try? await measure(topic) else {
            nextMeasure[topic] = now.adding(milliseconds: Self.retryMilliseconds)
            return
        }
        outputs[topic] = OutputProgress(topicID: id, size: ends.reduce(0, &+))
        if backend.store == nil {
            nextMeasure[topic] = now.adding(milliseconds: Self.measureMilliseconds)
        }
    }

    private func measure(_ topic: String) async throws -> (id: String, ends: [Int64]) {
        let facts = try await backend.describe(topic)
        let ends = try await backend.ends(
            of: topic, partitions: facts.partitions, includingOpen: true)
        firstEnds.update { if $0[topic]?.id != facts.id { $0[topic] = (facts.id, ends) } }
        return (facts.id, ends)
    }

    /// Whether the topic is known not to have the record.
    private func lacks(_ last: RecordFingerprint, in topic: String, before ends: [Int64])
        async throws -> Bool
    {
        let starts = try await backend.offsets(of: topic, at: .time(last.timestamp))
        for (number, (start, end)) in zip(starts, ends).enumerated() where start < end {
            var isFound = false
            var left = Self.searchLimit
            let isRead = try await backend.scan(start..<end, of: Place(topic, number)) { record in
                isFound = RecordFingerprint(record).checksum == last.checksum
                left -= 1
                return !isFound && left > 0
            }
            if isFound || left == 0 || !isRead { return false }
        }
        return true
    }
}
